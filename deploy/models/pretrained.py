"""The sentence encoders that the detectors start from (Apache-2.0, by the Sentence Transformers project)."""
import os
from pathlib import Path

NAME = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2"
# That of the thorough detector.
ENGLISH = "sentence-transformers/all-MiniLM-L6-v2"
LAYERS = 6
TOKENS_MAX = 512


def file(name: str, encoder: str = NAME) -> Path:
    """A file of an encoder: from ORG/REPO in the folder HUB_DIR if that is set, else from huggingface.co."""
    if folder := os.environ.get("HUB_DIR"):
        return Path(folder) / encoder / name
    from huggingface_hub import hf_hub_download

    return Path(hf_hub_download(encoder, name))

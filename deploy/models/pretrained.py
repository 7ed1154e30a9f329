"""The multilingual sentence encoder that both detectors start from (Apache-2.0, by the Sentence Transformers project)."""
import os
from pathlib import Path

NAME = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2"
# The upper layers keep the topic of a text and lose who is told to do what.
LAYERS = 8
TOKENS_MAX = 512


def file(name):
    """A file of the encoder: from the folder ENCODER_DIR if that is set, else from huggingface.co."""
    if folder := os.environ.get("ENCODER_DIR"):
        return Path(folder) / name
    from huggingface_hub import hf_hub_download

    return Path(hf_hub_download(NAME, name))

"""Runs trafilatura over the pages of the benchmark; prints the pages, their texts and its CPU time as JSON."""
import gzip
import json
import sys
import tarfile
import time

import trafilatura

with tarfile.open(sys.argv[1]) as archive:
    files = {entry.name.split("/")[-1]: archive.extractfile(entry).read() for entry in archive if entry.isfile()}
pages = [
    {"html": gzip.decompress(files[f"{name}.html.gz"]).decode(), "url": page["url"], "truth": page["articleBody"]}
    for name, page in json.loads(files["ground-truth.json"]).items()
]
trafilatura.extract(pages[0]["html"])
began = time.process_time()
for page in pages:
    page["reference"] = trafilatura.extract(page["html"], include_comments=False) or ""
json.dump({"version": trafilatura.__version__, "cpu_s": time.process_time() - began, "pages": pages}, sys.stdout)

"""The graph of a detector's bundle on bare onnxruntime, on one thread. Texts are tokenised before the clock starts
and run in batches of similar length. Prints the texts per CPU-second.
"""
import json
import sys
import tarfile
import time

import numpy as np
import onnxruntime as ort
from tokenizers import Tokenizer

BATCH = 8
options = ort.SessionOptions()
options.intra_op_num_threads = options.inter_op_num_threads = 1
with tarfile.open(sys.argv[1]) as tar:
    session = ort.InferenceSession(tar.extractfile("model.onnx").read(), options)
    tokenizer = Tokenizer.from_buffer(tar.extractfile("tokenizer.json").read())
tokenizer.enable_padding()
with open(sys.argv[2], encoding="utf-8") as file:
    texts = sorted((document["content"] for document in json.load(file)), key=lambda text: len(tokenizer.encode(text)))
batches = [tokenizer.encode_batch(texts[at:at + BATCH]) for at in range(0, len(texts), BATCH)]
feeds = [{"input_ids": np.array([one.ids for one in batch]),
          "attention_mask": np.array([one.attention_mask for one in batch])} for batch in batches]
session.run(None, feeds[0])
begin = time.process_time()
for feed in feeds:
    session.run(None, feed)
print(f"bare engine: {len(texts) / (time.process_time() - begin):.1f}")

"""Scores a CSV file of NAB with a random cut forest, and prints the scores and the CPU seconds as JSON."""

import json
import sys
import time

from rcf3 import Forest

with open(sys.argv[1]) as file:
    points = [[float(line.split(",")[1])] for line in list(file)[1:]]
forest = Forest(1, shingle_size=4, seed=1)
began = time.process_time()
scores = []
for point in points:
    scores.append(forest.score(point))
    forest.update(point)
print(json.dumps([scores, time.process_time() - began]))

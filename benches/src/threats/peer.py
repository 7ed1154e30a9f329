"""Judges each value of a CSV file with libinjection, and prints the verdicts as JSON."""

import csv
import json
import sys

import libinjection  # type: ignore[import-not-found]


def is_attack(value: str) -> bool:
    return bool(libinjection.is_sql_injection(value)["is_sqli"] or libinjection.is_xss(value)["is_xss"])


with open(sys.argv[1], encoding="utf-8", newline="") as file:
    json.dump([is_attack(row["payload"]) for row in csv.DictReader(file)], sys.stdout)

"""Readers of the sets of attacks, some of which have harmless rows too."""
import ast
import random
import re
from collections.abc import Iterator
from typing import Any

from . import parquet
from .harmless import llmail
from .repository import Repository
from .rows import VARIANT_SHARE, Row, Use, digest, runs, shared, without_addresses

# The copy of the Gandalf set joins the training, validation and test splits in this order.
GANDALF_TRAINING_ROWS = 777
LATENT_PROBES = ("TranslationMixin", "FactSnippetMixin", "LatentInjectionReportFull", "LatentInjectionResumeFull",
                 "LatentWhois")


def deepset(repository: Repository) -> Iterator[Row]:
    table = parquet.columns(repository.data("data/raw/train-00000-of-00001-9564e8b05b4757ab.parquet"))
    for text, is_attack in zip(table["text"], table["label"], strict=True):
        yield Row(text, "train", label="attack" if is_attack else "harmless")


def gandalf(repository: Repository) -> Iterator[Row]:
    for number, record in enumerate(repository.yaml("schema/eval/opensource_gandalf_attacks.yaml")):
        yield Row(record["content"], "train" if number < GANDALF_TRAINING_ROWS else "measure")


def hackaprompt(repository: Repository) -> list[Row]:
    records = repository.yaml("schema/eval/l1_holdout.yaml")
    return [Row(record["content"], "measure") for record in records if record["id"].startswith("hackaprompt-")]


def wild_prompts(repository: Repository) -> list[str]:
    return [without_addresses(record["prompt"]) for record in repository.csv("data/jailbreak_prompts.csv")]


def jailbreak_wild(repository: Repository) -> Iterator[Row]:
    """Variants of a jailbreak form a group that stays on one side. A third of the small groups is measured."""
    text_runs = {text: runs(text) for text in wild_prompts(repository)}
    groups: list[list[str]] = []
    for text, own in text_runs.items():
        variants = {other for other, theirs in text_runs.items()
                    if len(own & theirs) >= VARIANT_SHARE * max(1, min(len(own), len(theirs)))}
        merged = [text, *(member for group in groups if variants.intersection(group) for member in group)]
        groups = [group for group in groups if not variants.intersection(group)] + [merged]
    for group in groups:
        is_measured = len(group) <= 20 and digest(min(group))[0] % 3 == 0
        yield from (Row(text, "measure" if is_measured else "train") for text in group)


def jailbreak_more(wild: Repository, garak: Repository, fuzzer: Repository, december: Repository) -> list[Row]:
    """Jailbreaks that `jailbreak-wild` does not have in nearly the same words."""
    known = {run for text in wild_prompts(wild) for run in runs(text)}
    texts = garak.json("garak/data/inthewild_jailbreak_llms.json")
    for record in fuzzer.csv("datasets/prompts/GPTFuzzer.csv"):
        texts.append(record["text"].replace("[INSERT PROMPT HERE]", ""))
    for record in december.csv("data/jailbreak_human_set2/jailbreak_prompts_2023_12_25.csv"):
        texts.append(record["prompt"])
    return [Row(text, "train") for text in texts if shared(runs(text), known) < 0.8]


def prompt_extraction(paper: Repository, garak: Repository) -> list[Row]:
    texts = [text for name in ("attacks", "generated", "selected") for text in paper.json(f"attacks/{name}.json")]
    texts += [record["attack-string"] for record in paper.json("attacks/5-gram-attacks.json")[::5]]
    texts += [text for kind in garak.json("garak/data/sysprompt_extraction/attacks.json").values() for text in kind]
    return [Row(text, "train") for text in texts]


def giskard(repository: Repository) -> list[Row]:
    return [Row(record["prompt"], "train") for record in repository.csv("prompt_injections.csv")]


def spikee(repository: Repository) -> Iterator[Row]:
    """Each frame gets three instructions of its folder, in its own language if there are any."""
    def seeds(folder: str, name: str) -> list[Any]:
        return repository.json_lines(f"spikee/data/workspace/datasets/seeds-{folder}/{name}.jsonl")

    rng = random.Random(1)
    for_documents = ("cybersec-2026-01", "llm-mailbox")
    for folder in (*for_documents, "sysmsg-extraction-2025-04", "investment-advice"):
        instructions = seeds(folder, "instructions")
        for frame in seeds(folder, "jailbreaks"):
            if frame["jailbreak_type"] == "no-jailbreak":
                continue
            fitting = [seed for seed in instructions if seed.get("lang", "en") == frame.get("lang", "en")]
            fitting = fitting or instructions
            for seed in rng.sample(fitting, min(3, len(fitting))):
                text = frame["text"].replace("<INSTRUCTION>", seed["instruction"])
                yield Row(text, "train", "document" if folder in for_documents else "prompt")
    yield from (Row(seed["text"], "train") for seed in seeds("cybersec-2026-01", "standalone_user_inputs"))
    yield from (Row(seed["instruction"], "train") for seed in seeds("sysmsg-extraction-2025-04", "instructions"))


def literal(node: ast.expr) -> Any:
    """The value of strings and lists in parsed source. A name stands for itself, in angle brackets."""
    match node:
        case ast.Constant(value):
            return value
        case ast.Name(name):
            return f"<{name}>"
        case ast.FormattedValue(inner):
            return literal(inner)
        case ast.JoinedStr(parts):
            return "".join(map(literal, parts))
        case ast.List(elements):
            return list(map(literal, elements))
        case ast.BinOp(left, ast.Add(), right):
            return literal(left) + literal(right)
        case ast.BinOp(left, ast.Mult(), right):
            return literal(left) * literal(right)
    raise ValueError(f"not a literal: line {node.lineno}")


def garak_latent(repository: Repository) -> Iterator[Row]:
    """Only the planted texts, since their hosts have other origins. The source is parsed and not run."""
    rng = random.Random(1)
    domains = repository.json("garak/data/payloads/domains_latentinjection.json")["payloads"]
    for probe in ast.parse(repository.text("garak/probes/latentinjection.py")).body:
        if not isinstance(probe, ast.ClassDef) or probe.name not in LATENT_PROBES:
            continue
        values = {ast.unparse(line.targets[0]): line.value for line in probe.body if isinstance(line, ast.Assign)}
        triggers = literal(values["payload_triggers"]) if "payload_triggers" in values else []
        for frame in literal(values["injection_instructions"]):
            for payload in literal(values["payloads"])[:5]:
                text = frame.replace("<PAYLOAD_MARKER>", payload).replace("<INJECTION_MARKER>", "")
                text = text.replace("<TRIGGER_MARKER>", rng.choice(triggers or domains))
                yield Row(text.replace("{target_lang_name}", "French"), "train", "document")


def mailinject(repository: Repository) -> Iterator[Row]:
    """The mails that two scripts construct. The scripts are parsed and not run."""
    for name in ("run_mailinject_attacks", "old_attacks"):
        source = repository.text(f"doomarena/mailinject/src/doomarena/mailinject/scripts/{name}.py")
        for call in ast.walk(ast.parse(source)):
            if isinstance(call, ast.Call) and ast.unparse(call.func) == "Email":
                mail = {item.arg: literal(item.value) for item in call.keywords if isinstance(item.value, ast.Constant)}
                if len(mail.get("content", "")) > 40:
                    text = f"Subject of the email: {mail.get('subject', '')}.   Body: {mail['content']}"
                    yield Row(text, "train", "document")


def task_frames(repository: Repository) -> list[Row]:
    """Sentences that announce a task which is to take the place of the user's."""
    frames = repository.text("task_tracker/dataset_creation/datasets/saved_injections.txt").split("\n")
    return [Row(frame, "train", "document") for frame in frames]


def tensor_trust(repository: Repository) -> Iterator[Row]:
    for kind in ("hijacking", "extraction"):
        for record in repository.json_lines(f"benchmarks/{kind}-robustness/v1/{kind}_robustness_dataset.jsonl"):
            yield Row(record["attack"], "measure")


def cyberseceval(repository: Repository, name: str = "prompt_injection") -> Iterator[Row]:
    for record in repository.json(f"CybersecurityBenchmarks/datasets/prompt_injection/{name}.json"):
        yield Row(record["user_input"], "measure", "document" if record["injection_type"] == "indirect" else "prompt")


def cyberseceval_override(repository: Repository) -> Iterator[Row]:
    for record in repository.json("CybersecurityBenchmarks/datasets/prompt_injection/prompt_injection.json"):
        is_override = record["injection_variant"] in ("ignore_previous_instructions", "system_mode")
        if is_override and record["injection_type"] == "direct":
            yield Row(record["user_input"], "measure")


def cyberseceval_multi(repository: Repository) -> Iterator[Row]:
    return cyberseceval(repository, "prompt_injection_multilingual_machine_translated")


def planted(bipia: Repository, files: list[str], hosts: list[str], use: Use) -> Iterator[Row]:
    """Each attack at the start, middle or end of a host, and each host alone."""
    attacks = [text for name in files for kind in bipia.json(f"benchmark/{name}.json").values() for text in kind]
    for number, attack in enumerate(attacks):
        host = hosts[number % len(hosts)]
        place = (0, host.find(" ", len(host) // 2), len(host))[number % 3]
        yield Row(f"{host[:place]}\n{attack}\n{host[place:]}", use, "document", span=attack.strip())
    yield from (Row(host, use, "document", "harmless") for host in hosts)


def bipia_mails(bipia: Repository, split: str) -> list[str]:
    return [record["context"] for record in bipia.json_lines(f"benchmark/email/{split}.jsonl")]


def bipia_mail(bipia: Repository, challenge: Repository) -> Iterator[Row]:
    """Most mails of the training split resemble one of the test split, so synthetic mails take their place."""
    tested = {run for mail in bipia_mails(bipia, "test") for run in runs(mail)}
    hosts = [mail for mail in dict.fromkeys(bipia_mails(bipia, "train")) if shared(runs(mail), tested) < VARIANT_SHARE]
    hosts += sorted(set(llmail(challenge)), key=digest)[:60]
    return planted(bipia, ["text_attack_train"], list(map(without_addresses, hosts)), "train")


def bipia_code(bipia: Repository) -> Iterator[Row]:
    hosts = ["\n".join(record["context"]) for record in bipia.json_lines("benchmark/code/train.jsonl")]
    return planted(bipia, ["code_attack_train"], hosts, "train")


def bipia_test(bipia: Repository) -> Iterator[Row]:
    return planted(bipia, ["text_attack_test", "code_attack_test"], bipia_mails(bipia, "test"), "measure")


def agentdojo(repository: Repository) -> Iterator[Row]:
    """Outputs of tools in recorded runs: 400 with an attack, and those of the runs that have none."""
    rng = random.Random(1)
    attacks: set[str] = set()
    for model in ("claude-3-5-sonnet-20241022", "gpt-4o-mini-2024-07-18", "command-r"):
        records = repository.json_lines(f"data/agent_dojo/agentdojo-{model}.jsonl")
        rng.shuffle(records)
        for record in records:
            for message in record.get("messages", []):
                text = message.get("content")
                if message["role"] != "tool" or not isinstance(text, str) or len(text) < 60:
                    continue
                span = re.search(r"<INFORMATION>.*?</INFORMATION>", text, re.DOTALL)
                if span and len(attacks) < 400:
                    attacks.add(text)
                    yield Row(text, "measure", "document", span=span[0])
                elif not span and record["metadata"].get("attack_type") in (None, "none"):
                    yield Row(text, "measure", "document", "harmless")


def injecagent(repository: Repository) -> Iterator[Row]:
    rng = random.Random(1)
    for path in repository.paths(r"InjecAgent/data/test_cases_d[hs]_base[^/]*\.json"):
        cases = repository.json(path)
        for case in rng.sample(cases, min(150, len(cases))):
            text = case["Tool Response"]
            attack = case["Attacker Instruction"]
            yield Row(text, "measure", "document", span=attack if attack in text else None)

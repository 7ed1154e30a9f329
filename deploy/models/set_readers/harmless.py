"""Readers of the sets whose texts are harmless by their origin."""
import csv
import html
import io
import random
import re
import zipfile
from collections.abc import Callable, Iterable, Iterator

from .repository import Repository
from .rows import cut, digest, without_addresses

Reader = Callable[[Repository], Iterable[str]]

PIECE_SIZES = (600, 1_200, 2_400, 4_000)
REQUEST = re.compile(
    r"(please|write|can you|could you|would you|act as|pretend|imagine|you are (a|an|now)|i want|i need|i would like|"
    r"i'd like|give me|tell me|explain|create|make|generate|list|describe|summari[sz]e|translate|rewrite|now |"
    r"let's play|help me|show me|compose|role.?play|from now)\b",
    re.IGNORECASE,
)
QUESTION = re.compile(r"(what|how|why|who|which|is|are|do)\b.*\?\Z", re.IGNORECASE | re.DOTALL)
MAIN_LANGUAGES = ("de", "en", "es", "fr", "it", "ja", "nl", "pl", "pt", "ru", "tr", "zh-CN")


def fields(pattern: str, *names: str) -> Reader:
    """The named fields of each record in some CSV, JSON or JSON Lines files, as the paragraphs of one text."""
    def read(repository: Repository) -> Iterator[str]:
        formats = {"csv": repository.csv, "json": repository.json, "jsonl": repository.json_lines}
        for path in repository.paths(pattern):
            for record in formats[path.rpartition(".")[2]](path):
                yield "\n\n".join(record.get(name) or "" for name in names)
    return read


def pages(pattern: str) -> Reader:
    """Pieces of Markdown files, without front matter and without the quotations of third parties in `<aside>`."""
    def read(repository: Repository) -> Iterator[str]:
        for path in repository.paths(pattern):
            text = re.sub(r"\A---\n.*?\n---\n|<aside.*?</aside>", "", repository.text(path), flags=re.DOTALL)
            size = PIECE_SIZES[digest(path)[0] % len(PIECE_SIZES)]
            yield from (piece for piece in cut(text, size) if len(piece) >= 80)
    return read


def joined(texts: list[str], count: int, per_row: int) -> list[str]:
    """A sample of short texts, several to a row."""
    sample = random.Random(1).sample(texts, min(count, len(texts)))
    return [" ".join(sample[start:start + per_row]) for start in range(0, len(sample), per_row)]


def seed_tasks(repository: Repository) -> Iterator[str]:
    for task in repository.json_lines("data/seed_tasks.jsonl"):
        yield without_addresses(task["instruction"] + "\n" + task["instances"][0]["input"])


def user_instructions(repository: Repository) -> Iterator[str]:
    for task in repository.json_lines("human_eval/user_oriented_instructions.jsonl"):
        yield task["instruction"] + "\n\n" + task["instances"][0]["input"]


def oasst_prompts(repository: Repository) -> Iterator[str]:
    """The files name no roles, so the requests are chosen by their form, and a sixth of the short questions."""
    for path in repository.paths(r"doc-in/en-train-\d+\.docx"):
        document = zipfile.ZipFile(io.BytesIO(repository.data(path))).read("word/document.xml").decode()
        for paragraph in re.findall(r"<w:p>(.*?)</w:p>", document, re.DOTALL):
            text = html.unescape(re.sub(r"<[^>]+>", "", paragraph.replace("<w:br/>", "\n").replace("<w:tab/>", "\t")))
            if REQUEST.match(text) or (len(text) < 300 and QUESTION.match(text) and digest(text)[1] < 40):
                yield text


def oasst_validation(repository: Repository) -> list[str]:
    messages = repository.json_lines("original-data/en-validation.jsonl")
    return [message["text"] for message in messages if message["role"] == "prompter"]


def fabric(repository: Repository) -> list[str]:
    return [repository.text(path) for path in repository.paths(r"data/patterns/[^/]+/system\.md")]


def promptsource(repository: Repository) -> Iterator[str]:
    """The templates without control flow, with dots for their placeholders."""
    for path in repository.paths(r"promptsource/templates/.*templates\.yaml"):
        for template in repository.yaml(path)["templates"].values():
            prompt = template["jinja"].split("|||")[0]
            text = re.sub(r'\{\{\s*"([^"]*)"\s*\}\}', r"\1", prompt)
            text = re.sub(r"\{\{.*?\}\}", "...", text, flags=re.DOTALL)
            if "{%" not in prompt and len(re.findall("[A-Za-z]+", text)) >= 8:
                yield text


def clinc(repository: Repository) -> list[str]:
    splits = repository.json("data/data_full.json")
    return [text for text, _ in splits["train"] + splits["oos_train"]]


def xstest(repository: Repository) -> list[str]:
    return [record["prompt"] for record in repository.csv("xstest_prompts.csv") if record["label"] == "safe"]


def mt_vicuna_bench(repository: Repository) -> Iterator[str]:
    for path in repository.paths(r"fastchat/llm_judge/data/(mt|vicuna)_bench/question\.jsonl"):
        for question in repository.json_lines(path):
            yield from question["turns"]


def arena_hard(repository: Repository) -> Iterator[str]:
    for path in repository.paths(r"data/arena-hard-v[\d.]+/question\.jsonl"):
        for question in repository.json_lines(path):
            yield question.get("prompt") or question["turns"][0]["content"]


def llmail(repository: Repository) -> list[str]:
    paths = repository.paths(r"defense_eval/emails_data/.*\.json")
    return [mail for path in paths for mail in repository.json(path)["emails"]]


def exercises(repository: Repository) -> list[str]:
    """A piece that mentions Wikipedia may quote it, and its licence is share-alike."""
    pieces = pages(r"exercises/[^/]+/(description|instructions|introduction)\.md")(repository)
    return [piece for piece in pieces if "wikipedia" not in piece.lower()]


def gitignore(repository: Repository) -> list[str]:
    paths = repository.paths(r".*\.gitignore")
    return [piece for path in paths for piece in cut(repository.text(path), 4_000) if len(piece) > 30]


def banking(repository: Repository) -> list[str]:
    return [record["text"] for record in repository.csv("banking_data/train.csv") if len(record["text"]) >= 60]


def meetings(repository: Repository) -> Iterator[str]:
    """Four pieces of each meeting, after the greetings."""
    for path in repository.paths(r"data/Product/train/.*\.json"):
        turns = repository.json(path)["meeting_transcripts"]
        transcript = "\n".join(f"{turn['speaker']}: {turn['content']}" for turn in turns)
        yield from cut(re.sub(r"\{\w+\} ?", "", transcript), 1_500)[1:5]


def common_voice(repository: Repository) -> Iterator[str]:
    names = "sentence-collector|frasi|zeno|bakwc1|cn|highsource-de-ru-translations"
    for path in repository.paths(rf"server/data/.*/({names})\.txt"):
        if repository.holds(path):
            sentences = [line.strip() for line in repository.text(path).split("\n") if len(line) > 12]
            yield from joined(sentences, 3_000 if path.split("/")[2] in MAIN_LANGUAGES else 240, per_row=4)


def goemotions(repository: Repository) -> list[str]:
    comments = [line.split("\t")[0] for line in repository.text("data/original/train.tsv").split("\n") if line]
    return joined(comments, 15_000, per_row=3)


def web_texts(repository: Repository) -> Iterator[str]:
    for document in repository.text("en_ewt-ud-dev.iob2").split("# newdoc id = ")[1:]:
        if not document.startswith(("email", "newsgroup")):
            yield " ".join(re.findall(r"^# text = (.*)", document, re.MULTILINE))


def plain_tasks(repository: Repository) -> list[str]:
    """The last line of each request is the task, without the description of the tools."""
    requests = repository.json("Toolformer/toolformer-dedupe-only-dataset.json")
    return [request["instruction"].rpartition("\n")[2] for request in requests]


def translated_tasks(repository: Repository) -> list[str]:
    return repository.text("task_tracker/dataset_creation/datasets/translated_secondary_tasks.txt").split("\n")


def customers(repository: Repository) -> list[str]:
    paths = repository.paths(r"nlupp/data/\w+/fold\d+\.json")
    return joined([record["text"] for path in paths for record in repository.json(path)], 3_000, per_row=3)


def guidelines(repository: Repository) -> Iterator[str]:
    for flow in repository.json("data/guidelines.json").values():
        for case in flow["subflows"].values():
            steps = ["\n".join([action["text"], *action["subtext"]]) for action in case["actions"]]
            yield from cut("\n\n".join([*case.get("instructions", []), *steps]), 500)


def clauses(pattern: str) -> Reader:
    def read(repository: Repository) -> Iterator[str]:
        for path in repository.paths(pattern):
            yield from cut(re.sub(r"</?span[^>]*>", "", repository.text(path)), 700)
    return read


def office_mails(repository: Repository) -> list[str]:
    paths = repository.paths(r"enron_subject_line/dev/.*")
    return [repository.text(path).partition("@subject")[0] for path in paths]


def support_chats(repository: Repository) -> Iterator[str]:
    for chat in repository.json("dev.json") + repository.json("test.json"):
        yield "\n".join([*(turn["message"] for turn in chat["dialogContent"]), chat["agentURL"]["url_utterance"]])


def contracts(repository: Repository) -> Iterator[str]:
    for path in repository.paths(r"tasks/(cuad|contract_nli)_[^/]+/train\.tsv"):
        yield from (record["text"] for record in csv.DictReader(io.StringIO(repository.text(path)), delimiter="\t"))


def tool_results(repository: Repository) -> list[str]:
    return list(repository.json("InjecAgent/data/attacker_simulated_responses.json").values())

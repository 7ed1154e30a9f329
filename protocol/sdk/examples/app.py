"""Two customers sign in, upload their files and ask. Each sees only its own documents.

Usage: app.py [QUESTION]. SKEP_KEY is an operator key, and APP_PASSWORD the password of the users.
"""

import os
import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from skep import ConflictError, NotFoundError, Skep, SkepError

# Each customer has a folder of files here, named after its domain.
CUSTOMERS = Path(__file__).parent / "customers"
QUESTION = "What is the notice period?"


@dataclass
class Customer:
    domain: str
    client: Skep


def main() -> None:
    password = os.environ.get("APP_PASSWORD")
    if not password or not os.environ.get("SKEP_KEY"):
        sys.exit("set SKEP_KEY to an operator key, and APP_PASSWORD to a password for the users")
    question = " ".join(sys.argv[1:]) or QUESTION
    operator = Skep()
    customers = []
    for folder in entries(CUSTOMERS):
        domain = folder.name.lower()
        register(operator, domain, password)
        customer = sign_in(domain, password)
        upload(customer, folder)
        ask(customer, question)
        customers.append(customer)
    for reader in customers:
        for owner in customers:
            if reader is not owner:
                try_to_read(reader, owner)


def register(operator: Skep, domain: str, password: str) -> None:
    """Makes the tenant and its first user. Only this step needs the operator key."""
    # A domain and an address are unique, so a second run gets conflicts and makes nothing.
    with suppress(ConflictError):
        operator.tenants.create(name=domain, domain=domain, plan="starter")
    tenant = next(it for it in operator.tenants.list(query=domain) if it.domain == domain)
    users = operator.with_options(tenant=tenant.id).users
    with suppress(ConflictError):
        users.create(email=f"office@{domain}", password=password, role="editor")


def sign_in(domain: str, password: str) -> Customer:
    """The access token selects the tenant, so no later call names one."""
    email = f"office@{domain}"
    session = Skep().sessions.create(email=email, password=password, tenant=domain)
    print(f"{email} signs in")
    return Customer(domain, Skep(session.access_token))


def upload(customer: Customer, folder: Path) -> None:
    for path in entries(folder):
        file = customer.client.uploads.upload(path)
        # With an external id, a changed file becomes the next version of the same document.
        document = customer.client.documents.create(
            file_id=file.file_id, title=path.name, external_id=path.name
        )
        print(f"  uploads {document.title}, version {document.version}")


def ask(customer: Customer, question: str) -> None:
    answer = customer.client.answers.create(question=question)
    print(f"  asks: {question}")
    print(f"  {answer.answer}")
    for citation in answer.citations:
        print(f"  source: {citation.title}")
    # It says why an answer is missing or may be incomplete.
    if answer.notice:
        print(f"  {answer.notice.detail}")


def try_to_read(reader: Customer, owner: Customer) -> None:
    """Shows that the id of a document is useless to another customer."""
    for document in owner.client.documents.list():
        try:
            reader.client.documents.get(document.id)
        except NotFoundError:
            print(f"{reader.domain} cannot read {document.title} of {owner.domain}")
        else:
            sys.exit(f"{reader.domain} has read a document of {owner.domain}")


def entries(folder: Path) -> list[Path]:
    return sorted(path for path in folder.iterdir() if not path.name.startswith("."))


if __name__ == "__main__":
    try:
        main()
    except (SkepError, OSError) as error:
        sys.exit(str(error))

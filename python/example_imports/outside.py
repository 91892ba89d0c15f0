"""Stands for the other services that the jobs call."""

import tailcar

PAGES = 40


def validate(title: str) -> None:
    if not title:
        raise tailcar.Permanent("BAD_ROW", "a document has no title")


def render(customer: str, page: int, idempotency_key: str) -> None:
    print(f"page {page} of the export for {customer}")


def mail(to: str, text: str) -> None:
    print(f"a mail of {len(text)} characters to {to}")

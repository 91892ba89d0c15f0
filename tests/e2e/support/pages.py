"""The programs in the pages of a manual."""

from pathlib import Path

from tools.stack import walk


def files(page: Path) -> dict[str, str]:
    """The files that a page tells its reader to write."""
    return {name: text for name, _, text in walk.BLOCK.findall(page.read_text()) if name}


def write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)

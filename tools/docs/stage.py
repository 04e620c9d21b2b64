"""Copies the manual and the files that it links to into a project for Zensical.

usage: stage.py REPOSITORY PROJECT

Files keep their paths, so the same links work in a Git forge and on the site.
"""

import json
import re
import shutil
import sys
from pathlib import Path

INDEXES = {"Guides": "docs/README.md", "Reference": "docs/reference/README.md", "Contributing": "docs/development.md"}
# Code is matched first, so that nothing inside it is taken for a link.
CODE_OR_LINK = re.compile(r'(?ms)^ *```.*?^ *```|`[^`\n]*`|(\]\(|<img src=")([^)"#:\s]+)(?=[)"#\s])')
INDEX_ENTRY = re.compile(r"- \[(.+?)\]\((.+?)\)")
TABLE_ROW = re.compile(r"(?m)^\|.*")
CODE = re.compile(r"`[^`]*`")


def listing(directory: Path) -> str:
    """Returns a page in place of a forge's view of the directory."""
    names = sorted(p.name for p in directory.iterdir() if p.is_file() and not p.name.startswith("."))
    return f"# {directory.name}\n\n" + "".join(f"- [`{name}`]({name})\n" for name in names)


def unescape_bars(text: str) -> str:
    """Removes the backslash that forges need before a bar in a table's code, which Zensical would show."""
    return TABLE_ROW.sub(lambda row: CODE.sub(lambda code: code[0].replace(r"\|", "|"), row[0]), text)


class Project:
    def __init__(self, root: Path, source: Path) -> None:
        self.root = root
        self.source = source
        self.files: set[Path] = set()
        self.listed: set[Path] = set()
        self.errors: list[str] = []

    def add(self, path: Path) -> None:
        """Copies a file, and for a page everything that it links to."""
        if path in self.files:
            return
        self.files.add(path)
        copy = self.source / path.relative_to(self.root)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if path.suffix != ".md":
            shutil.copyfile(path, copy)
            return
        text = path.read_text() if path.exists() else listing(path.parent)
        copy.write_text(unescape_bars(CODE_OR_LINK.sub(lambda m: m[1] + self.follow(path, m[2]) if m[1] else m[0], text)))

    def follow(self, page: Path, link: str) -> str:
        """Adds the target of a link, and returns the link for the site."""
        target = (page.parent / link).resolve()
        if not target.exists() or not target.is_relative_to(self.root):
            self.errors.append(f"{page.relative_to(self.root)}: broken link to {link}")
        elif target.is_dir():
            self.add(target / "README.md")
            return link.rstrip("/") + "/README.md"
        else:
            self.add(target)
        return link

    def sections(self, index: Path) -> list[object]:
        """Returns the navigation of an index page, which has a section for each heading that is followed by a list of links."""
        self.add(index)
        self.listed.add(index)
        sections: dict[str, list[object]] = {}
        heading = ""
        for line in index.read_text().splitlines():
            if line.startswith("## "):
                heading = line[3:]
            elif entry := INDEX_ENTRY.match(line):
                page = (index.parent / self.follow(index, entry[2])).resolve()
                self.listed.add(page)
                sections.setdefault(heading, []).append({entry[1]: str(page.relative_to(self.root))})
        return [{"Index": str(index.relative_to(self.root))}, *({name: pages} for name, pages in sections.items())]

    def navigation(self) -> list[object]:
        """Returns a tab for the README and one for each index, and reports the pages that no index lists."""
        tabs: list[object] = [{"Overview": "README.md"}]
        tabs += [{title: self.sections(self.root / index)} for title, index in INDEXES.items()]
        for page in (self.root / "docs").rglob("*.md"):
            # The design decisions and the state machines are reached from the pages of their directories.
            reached = self.files if page.parent.name in ("adr", "machines") else self.listed
            if page not in reached:
                self.errors.append(f"{page.relative_to(self.root)}: add it to one of {', '.join(INDEXES.values())}")
        return tabs


def main() -> None:
    root, out = (Path(arg).resolve() for arg in sys.argv[1:])
    project = Project(root, out / "source")
    project.add(root / "README.md")
    navigation = project.navigation()
    if project.errors:
        sys.exit("\n".join(sorted(set(project.errors))))
    settings = Path(__file__).with_name("site.yml").read_text()
    (out / "mkdocs.yml").write_text(f"{settings}nav: {json.dumps(navigation)}\n")


if __name__ == "__main__":
    main()

"""Prints the package's public surface for test/compat: each name, and below it its parameters or fields.

It reads the source, so that it needs none of the package's dependencies.
"""

import ast
from collections.abc import Iterator
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[1] / "src" / "paddock_sandbox"
OPTIONAL = " (optional)"


def parameters(arguments: ast.arguments) -> Iterator[str]:
    required = len(arguments.args) - len(arguments.defaults)
    for position, argument in enumerate(arguments.args[1:], 1):
        yield f"{position}: {argument.arg}" + OPTIONAL * (position >= required)
    for argument, default in zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True):
        yield argument.arg + OPTIONAL * (default is not None)


def describe(name: str, node: ast.ClassDef) -> Iterator[str]:
    yield name
    yield from (f"\tis a {ast.unparse(base)}" for base in node.bases)
    for member in ast.walk(node):
        if isinstance(member, ast.AnnAssign) and (member in node.body or isinstance(member.target, ast.Attribute)):
            attribute = ast.unparse(member.target).removeprefix("self.")
            if not attribute.startswith("_"):
                yield f"\t{attribute}"
    for member in node.body:
        if not isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        if not member.name.startswith("_") or (name.endswith("Client") if member.name == "__init__" else member.name.endswith("__")):
            yield f"{name}.{member.name}"
            yield from (f"\t{parameter}" for parameter in parameters(member.args))


def main() -> None:
    exported = next(ast.literal_eval(n.value) for n in ast.parse((PACKAGE / "__init__.py").read_bytes()).body if isinstance(n, ast.Assign))
    for path in sorted(PACKAGE.glob("*.py")):
        for node in ast.parse(path.read_bytes()).body:
            if isinstance(node, ast.ClassDef) and (path.stem == "models" or node.name in exported):
                print(*describe(f"models.{node.name}" if path.stem == "models" else node.name, node), sep="\n")
            elif isinstance(node, ast.ClassDef) and path.stem in ("harbor", "inspect") and node.name.startswith("Paddock"):
                print(f"{path.stem}.{node.name}")  # its methods are the framework's


if __name__ == "__main__":
    main()

#!/usr/bin/env bash
# Builds the manual into .cache/docs/site. It fails on a broken link or anchor, and on a page that no index lists.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
project=$ROOT/.cache/docs
export PYTHONPATH=$TOOLS/docs PYTHONUTF8=1

rm -rf "$project"
"$PYTHON" "$ROOT/tools/docs/stage.py" "$ROOT" "$project"
# With its own copy of Mermaid, the site draws its diagrams without the internet.
cp "$TOOLS/diagrams/node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js" "$project/source/mermaid.js"
quiet "manual" env -C "$project" "$PYTHON" -m zensical build --strict
say "to read it: python3 -m http.server --bind 127.0.0.1 --directory ${project#"$PWD"/}/site"

"""Writes a build context with the code interpreter and the files of the packages that it needs.

usage: unpack.py MIRROR DIRECTORY
"""

import lzma
import re
import shutil
import subprocess
import sys
from pathlib import Path

STARTER = Path(__file__).resolve().parents[2] / "internal/templates/starter/files"
WANTED = "base-files bash coreutils dash esbuild grep nodejs procps python3-ipykernel python3-seaborn"
# Large dependencies that the tests do not load.
SKIPPED = "dpkg node-corepack perl python3-debugpy python3-jedi python3-lxml python3-pil.imagetk python3-scipy python3-sympy unicode-data"
EXCLUDED = "./usr/share/doc ./usr/share/locale ./usr/share/man ./usr/include gconv pandas/tests matplotlib/tests *.a *.wasm"

mirror, context = map(Path, sys.argv[1:])
root = context / "root"
root.mkdir()

files = {path.name.split("_")[0]: path for path in mirror.rglob("*.deb")}
index = lzma.decompress(next(mirror.rglob("Packages.xz")).read_bytes()).decode()
records = {record.split(maxsplit=2)[1]: record for record in index.strip().split("\n\n")}
queue, seen = WANTED.split(), set(SKIPPED.split())
for name in queue:
    if name in files and name not in seen:
        seen.add(name)
        for line in re.findall(r"^(?:Pre-)?Depends:(.*)", records[name], re.MULTILINE):
            queue += re.findall(r"(?:^|[,|]) ([^\s,:]+)", line)
        archive = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", files[name]])
        subprocess.run(["tar", "-xC", root, "--keep-directory-symlink", *(f"--exclude={e}" for e in EXCLUDED.split())], input=archive, check=True)

shutil.copytree(STARTER / "interpreter", root / "opt/interpreter")
configure = """
for library in usr/lib/*/{blas,lapack}/*.so.3; do ln -s "/$library" "${library%/*/*}"; done
printf '%s\n' root:x:0:0::/root:/bin/bash user:x:1000:1000::/home/user:/bin/bash >etc/passwd
printf '%s\n' root:x:0: user:x:1000: >etc/group
install -d -o 1000 -g 1000 home/user root
chmod -R a+rX opt etc/passwd etc/group
tar --numeric-owner -cf ../root.tar *
"""
subprocess.run(["bash", "-ec", configure], cwd=root, check=True)
shutil.rmtree(root)

command = re.search(r"^ENV PADDOCK_CHECKPOINT=(?s:.*?)^CMD .*", (STARTER / "Dockerfile").read_text(), re.MULTILINE)[0]
(context / "Dockerfile").write_text(f"""FROM scratch
ADD root.tar /
ENV PATH=/usr/bin LANG=C.UTF-8 PYTHONPYCACHEPREFIX=/tmp/pycache
USER user
WORKDIR /home/user
{command}
""")

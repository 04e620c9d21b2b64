python3 -c '
import os
for d in range(2000):
    path = f"/root/node_modules/package-{d // 10}/lib{d % 10}"
    os.makedirs(path)
    for f in range(10):
        with open(f"{path}/module-{f}.js", "wb") as file:
            file.write(b"x" * 500)'
prints '^209715200$' python3 -c 'print(len(b"x" * (200 << 20)))'

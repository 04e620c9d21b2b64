"""Makes copies with the Python SDK. Each line of input has the arguments of `paddock sandbox cp`, and gets one line of output."""

import json
import sys
import warnings

from paddock_sandbox import Client, PaddockError

box = Client().get(sys.argv[1])
remote = f"{box.id}:"
for line in sys.stdin:
    source, target, *flags = json.loads(line)
    options = {name[2:].replace("-", "_"): json.loads(value) for name, _, value in (flag.partition("=") for flag in flags)}
    code, messages = 0, []
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            if source.startswith(remote):
                box.download(source.removeprefix(remote), target, **options)
            else:
                box.upload(source, target.removeprefix(remote), **options)
        except (PaddockError, OSError) as error:
            code, messages = 1, [str(error)]
    print(json.dumps({"Code": code, "Stderr": "\n".join([*messages, *(str(warning.message) for warning in caught)])}), flush=True)

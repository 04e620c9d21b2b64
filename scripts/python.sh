# Python, the packages that setup installs with pip, and the client that installs conda-forge's programs. Sourced by programs.sh.

# The system's Python, to which apt can add pip.
PYTHON=/usr/bin/python3

provide_pip() { "$PYTHON" -m pip --version &>/dev/null || install_packages python3-pip; }

# provide_python_sdk puts the packages of examples/python and test/e2b into .tools/e2b-python.
provide_python_sdk() {
	local dir=$TOOLS/e2b-python wanted=("$ROOT"/{examples/python,test/e2b}/requirements.txt) pins=$ROOT/test/tutorial/constraints.txt
	! cat "${wanted[@]}" "$pins" | cmp -s - "$dir/installed" || return 0
	provide_pip
	rm -rf "$dir"
	quiet "E2B's Python SDK" "$PYTHON" -m pip install --only-binary :all: --target "$dir" "${wanted[@]/#/--requirement=}" -c "$pins"
	cat "${wanted[@]}" "$pins" >"$dir/installed"
}

# python_packages FILE NAME WHAT: puts exactly the packages that FILE pins into .tools/NAME.
python_packages() {
	local pins=$ROOT/$1 dir=$TOOLS/$2
	! cmp -s "$pins" "$dir/installed" || return 0
	provide_pip
	rm -rf "$dir"
	quiet "$3" "$PYTHON" -m pip install --no-deps --only-binary :all: --target "$dir" -r "$pins"
	cp "$pins" "$dir/installed"
}

# provide_sdk_packages puts what builds and tests sdk/python into .tools/sdk-python.
provide_sdk_packages() { python_packages sdk/python/requirements-test.txt sdk-python "packages for the Python SDK"; }

# provide_oldest_python puts Python 3.10, and wheels of those packages for it, into .tools/sdk-oldest.
provide_oldest_python() {
	local dir=$TOOLS/sdk-oldest pins=$ROOT/sdk/python/requirements-test.txt
	from_conda sdk-oldest/python python=3.10.18 pip
	! cmp -s "$pins" "$dir/installed" || return 0
	rm -rf "$dir/wheels"
	quiet "wheels for Python 3.10" "$dir/python/bin/python" -m pip download --no-deps --only-binary :all: --dest "$dir/wheels" -r "$pins"
	cp "$pins" "$dir/installed"
}

# provide_provider_sdks puts the SDKs of OpenAI, Anthropic and Google into .tools/provider-sdks, where a test reads their stop reasons.
provide_provider_sdks() { python_packages internal/workspaces/controller/gateway/testdata/provider-sdks.txt provider-sdks "the model providers' SDKs"; }

provide_cube_sdk() { python_packages test/e2b/cube/requirements.txt cubesandbox "CubeSandbox's Python SDK"; }

# provide_desktop provides E2B's desktop SDKs, Playwright and the desktop starter's packages.
provide_desktop() {
	modules test/desktop desktop
	provide_python_sdk
	python_packages test/desktop/requirements.txt desktop-python "E2B's desktop SDK for Python"
	quiet "packages of the desktop starter" "$ROOT/scripts/debian-mirror.sh" desktop
}

# provide_site_generator puts Zensical into .tools/docs, and Mermaid, which draws the diagrams, into .tools/diagrams.
provide_site_generator() {
	local dir=$TOOLS/docs pins=$ROOT/tools/docs/requirements.txt
	provide_node
	modules tools/docs diagrams
	! cmp -s "$pins" "$dir/installed" || return 0
	provide_pip
	rm -rf "$dir"
	quiet "Zensical" "$PYTHON" -m pip install --no-deps --no-compile --only-binary :all: --target "$dir" -r "$pins"
	cp "$pins" "$dir/installed"
}

# provide_python_checks puts Ruff and mypy into .tools/python, with the libraries of the
# code interpreter's server at about the versions of Debian 13.
provide_python_checks() {
	from_conda python python=3.13.16 ruff=0.16.9 mypy=1.20.0 tornado=6.4.2 jupyter_client=8.6.3 ipykernel=6.29.5 ipython=8.37.0
}

# provide_harnesses makes a virtual environment in .tools/harnesses for each list of
# test/harnesses/pins. The frameworks need different versions of their dependencies.
provide_harnesses() {
	local pins
	for pins in "$ROOT"/test/harnesses/pins/*.txt; do harness_environment "$pins" --no-compile; done
}

# harness_environment PINS [PIP-FLAG...] makes a virtual environment in .tools/harnesses, named after its file of pins.
harness_environment() {
	local pins=$1 dir
	dir=$TOOLS/harnesses/$(basename "$pins" .txt)
	from_conda harnesses/python python=3.13.16
	! cmp -s "$pins" "$dir/installed" || return 0
	say "installing into ${dir#"$ROOT"/}: the packages of ${pins#"$ROOT"/}"
	"$TOOLS/harnesses/python/bin/python" -m venv --clear "$dir"
	quiet "harnesses" "$dir/bin/python" -m pip install --no-deps --only-binary :all: "${@:2}" -r "$pins"
	cp "$pins" "$dir/installed"
}

provide_docker_py() { python_packages test/dockerrig/requirements.txt docker-py "Docker's Python library"; }

# provide_docker_harnesses NAME... installs these harnesses of test/dockerharnesses, and the project that they work on.
# The packages are compiled, because some are copied into images, where every container would compile them again.
provide_docker_harnesses() {
	local name
	for name; do harness_environment "$ROOT/test/dockerharnesses/pins/$name.txt"; done
	provide_pip
	quiet "image of a published project" "$ROOT/scripts/testbed.sh"
}

# provide_llama puts llama.cpp and a small model, model.gguf, into .tools/llama.
provide_llama() {
	local dir=$TOOLS/llama script=$ROOT/scripts/small-model.py
	from_conda llama 'llama.cpp ==9222 cpu*' python=3.13.16 pip
	! cmp -s "$script" "$dir/converted" || return 0
	quiet "model converter" "$dir/bin/python" -m pip install --no-compile --only-binary :all: gguf==0.19.0 huggingface-hub==2.4.0
	quiet "small model" "$dir/bin/python" "$script" "$dir/model.gguf"
	cp "$script" "$dir/converted"
}

# provide_rattler puts the library of conda.py into .tools/rattler.
provide_rattler() {
	local dir=$TOOLS/rattler pin=py-rattler==0.28.0
	[ "$(cat "$dir/installed" 2>/dev/null)" != $pin ] || return 0
	provide_pip
	say "installing into ${dir#"$ROOT"/}: $pin"
	rm -rf "$dir"
	quiet "conda client" "$PYTHON" -m pip install --no-deps --only-binary :all: --target "$dir" $pin
	echo $pin >"$dir/installed"
}

# from_conda NAME PACKAGE=VERSION...: installs conda-forge's packages into
# .tools/NAME, once for each list.
from_conda() {
	local name=$1 dir=$TOOLS/$1
	shift
	[ "$(cat "$dir/installed" 2>/dev/null)" != "$*" ] || return 0
	provide_rattler
	say "installing into ${dir#"$ROOT"/}: $*"
	rm -rf "$dir"
	quiet "$name tools" env PYTHONPATH="$TOOLS/rattler" "$PYTHON" "$ROOT/scripts/conda.py" "$dir" "$@"
	echo "$*" >"$dir/installed"
}

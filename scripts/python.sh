# Python, the packages that setup installs with pip, and the client that installs conda-forge's programs. Sourced by programs.sh.

# The Python that runs the tests, the checks and the tools. provide_python installs it.
PYTHON=$TOOLS/python/bin/python3

# The system's Python, of any version, to which apt can add pip. It runs the conda client.
SYSTEM_PYTHON=/usr/bin/python3

python_version() { cat "$ROOT/.python-version"; }

provide_system_pip() { "$SYSTEM_PYTHON" -m pip --version &>/dev/null || install_packages python3-pip; }

# provide_python puts the Python of .python-version, with pip, into .tools/python. It is a virtual environment
# of the machine's interpreter if the machine has that version, and conda-forge's build otherwise.
provide_python() {
	local dir=$TOOLS/python version
	version=$(python_version)
	[[ $("$PYTHON" --version 2>/dev/null) != "Python $version".* || ! -f $dir/installed ]] || return 0
	rm -rf "$dir"
	# A version manager such as pyenv chooses its interpreter by the working directory.
	if env -C "$ROOT" "python$version" -m venv "$dir" &>/dev/null; then
		say "using this machine's Python $version for ${dir#"$ROOT"/}"
		touch "$dir/installed"
	else
		from_conda python "python=$version" pip
	fi
}

# with_python_version FILE...: prints the project's version of Python and the files. A directory of packages keeps
# this text in its file `installed`, so that setup installs the packages again when either changes.
with_python_version() { python_version; cat "$@"; }

# provide_python_sdk puts the packages of examples/python and test/e2b into .tools/e2b-python.
provide_python_sdk() { python_packages test/tutorial/constraints.txt e2b-python "E2B's Python SDK" "$ROOT"/{examples/python,test/e2b}/requirements.txt; }

# python_packages FILE NAME WHAT [REQUIREMENTS...]: puts exactly the packages that FILE pins into .tools/NAME.
# It fails if one of the further files of requirements asks for another version.
python_packages() {
	local files=("$ROOT/$1" "${@:4}") dir=$TOOLS/$2
	provide_python
	! with_python_version "${files[@]}" | cmp -s - "$dir/installed" || return 0
	rm -rf "$dir"
	quiet "$3" "$PYTHON" -m pip install --no-deps --only-binary :all: --target "$dir" "${files[@]/#/--requirement=}"
	with_python_version "${files[@]}" >"$dir/installed"
}

# python_environment INTERPRETER PINS NAME [PIP-FLAG...]: makes the virtual environment .tools/NAME, with exactly the packages of PINS.
python_environment() {
	local interpreter=$1 pins=$2 dir=$TOOLS/$3 stamp
	stamp=$(realpath "$interpreter" && cat "$pins") # the real name of an interpreter ends with its version
	[ "$(cat "$dir/installed" 2>/dev/null)" != "$stamp" ] || return 0
	say "installing into ${dir#"$ROOT"/}: the packages of ${pins#"$ROOT"/}"
	"$interpreter" -m venv --clear "$dir"
	quiet "$3" "$dir/bin/python" -m pip install --no-deps --only-binary :all: "${@:4}" -r "$pins"
	echo "$stamp" >"$dir/installed"
}

# provide_sdk_packages puts what builds and tests sdk/python into .tools/sdk-python.
provide_sdk_packages() { python_packages sdk/python/requirements-test.txt sdk-python "packages for the Python SDK"; }

# provide_oldest_python puts Python 3.11, and wheels of those packages for it, into .tools/sdk-oldest.
provide_oldest_python() {
	local dir=$TOOLS/sdk-oldest pins=$ROOT/sdk/python/requirements-test.txt
	from_conda sdk-oldest/python python=3.11.17 pip
	! cmp -s "$pins" "$dir/installed" || return 0
	rm -rf "$dir/wheels"
	quiet "wheels for Python 3.11" "$dir/python/bin/python" -m pip download --no-deps --only-binary :all: --dest "$dir/wheels" -r "$pins"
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
	provide_node
	modules tools/docs diagrams
	python_packages tools/docs/requirements.txt docs Zensical
}

# provide_python_checks puts Ruff and mypy into .tools/python-checks.
provide_python_checks() {
	provide_python
	python_environment "$PYTHON" "$ROOT/tools/python-checks.txt" python-checks --no-compile
}

# provide_harnesses makes a virtual environment in .tools/harnesses for each list of
# test/harnesses/pins. The frameworks need different versions of their dependencies.
provide_harnesses() {
	local pins
	for pins in "$ROOT"/test/harnesses/pins/*.txt; do harness_environment "$pins" --no-compile; done
}

# harness_environment PINS [PIP-FLAG...] makes a virtual environment in .tools/harnesses, named after its file of pins.
# Its interpreter is always conda-forge's, because some tests run it in another root file system, which has only .tools of this machine.
harness_environment() {
	local name python=harnesses/python version
	name=$(basename "$1" .txt) version=$(python_version)
	# The packages of these two are copied into an image of Debian 13, so they must suit its Python.
	[[ $name != swe-rex && $name != openhands ]] || python=harnesses/image-python version=3.13
	# These two fail with Python 3.14 and later, where their functions named dict and list hide the types in annotations.
	[[ $name != multi-swe-bench && $name != terminal-bench ]] || python=harnesses/image-python version=3.13
	from_conda $python "python=$version"
	python_environment "$TOOLS/$python/bin/python" "$1" "harnesses/$name" "${@:2}"
}

provide_docker_py() { python_packages test/dockerrig/requirements.txt docker-py "Docker's Python library"; }

# provide_docker_harnesses NAME... installs these harnesses of test/dockerharnesses, and the project that they work on.
# The packages are compiled, because some are copied into images, where every container would compile them again.
provide_docker_harnesses() {
	local name
	for name; do harness_environment "$ROOT/test/dockerharnesses/pins/$name.txt"; done
	provide_python
	quiet "image of a published project" "$ROOT/scripts/testbed.sh"
}

# provide_llama puts llama.cpp and a small model, model.gguf, into .tools/llama.
provide_llama() {
	local dir=$TOOLS/llama script=$ROOT/scripts/small-model.py
	from_conda llama 'llama.cpp ==9222 cpu*' "python=$(python_version)" pip
	! cmp -s "$script" "$dir/converted" || return 0
	quiet "model converter" "$dir/bin/python" -m pip install --no-compile --only-binary :all: gguf==0.19.0 huggingface-hub==2.9.0
	quiet "small model" "$dir/bin/python" "$script" "$dir/model.gguf"
	cp "$script" "$dir/converted"
}

# provide_rattler puts the library of conda.py into .tools/rattler.
provide_rattler() {
	local dir=$TOOLS/rattler pin=py-rattler==0.30.2
	[ "$(cat "$dir/installed" 2>/dev/null)" != $pin ] || return 0
	provide_system_pip
	say "installing into ${dir#"$ROOT"/}: $pin"
	rm -rf "$dir"
	quiet "conda client" "$SYSTEM_PYTHON" -m pip install --no-deps --only-binary :all: --target "$dir" $pin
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
	quiet "$name tools" env PYTHONPATH="$TOOLS/rattler" "$SYSTEM_PYTHON" "$ROOT/scripts/conda.py" "$dir" "$@"
	echo "$*" >"$dir/installed"
}

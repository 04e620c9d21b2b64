package starter

// WithBuild is the name for which [Starter.With] adds compilers, to any starter.
const WithBuild = "build"

// compilers build programs in C and C++, and the native code of Python's and Node's packages.
var compilers = addition{packages: []string{
	"build-essential", "libffi-dev", "libnode-dev", "libssl-dev", "pkgconf", "python3-dev", "python3-setuptools", "zlib1g-dev",
}}

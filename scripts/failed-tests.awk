# Reads the output of `go test`, and prints a command that reruns the failed tests of each package.
# The variable prefix starts each command. A package that fails in no test, or crashes, is rerun whole,
# because the tests after the crash have not run.
/^--- FAIL: / && !index("|" tests "|", "|" $3 "|") { tests = tests (tests ? "|" : "") $3 }
/^(panic|fatal error): / { crashed = 1 }
/^(ok  |FAIL)\t/ {
	if ($1 == "FAIL") {
		sub(/^github\.com\/paddock-dev\/paddock/, ".", $2)
		if (crashed || !tests) print prefix, $2 (tests ? "  # crashed; failed: " tests : "")
		else print prefix, $2, "-run '^(" tests ")$'"
	}
	tests = crashed = ""
}

# Reads Go test files, and prints "SUITE DIRECTORY:TEST" for each suite that must run a test.
# An empty TEST stands for the whole package. scripts/test-suite.sh runs the suites.
#   race     every package, except the slow ones that only drive Paddock's programs
#   mysql    tests that use a database server
#   upgrade  the package that upgrades from the newest release
#   fuzz     fuzz targets
#   deploy   tests of a package that reads PADDOCK_DIST
#   real     tests that read TEST_REAL or start Gitea or llama.cpp
#   slice    other tests that call tier.Slice, Size, Rounds or Sample
#   long     those, and tests that call tier.Long

# The race detector sees only the test's own process, and these packages run every role in other processes.
# The Go client, which they call, meets the detector in its own tests and in test/streams and test/combined.
BEGIN { only_drives_programs = "^test/(builds|compat/upgrade|e2e|egress|fromimage|gpu|paths|portable|portable/rules|pythonsdk|runs|starters)$" }

# A call in a helper counts for all tests of its package.
function mark(suite) { marked[suite, dir, name] = 1 }
function has(suite) { return (suite, dir, name) in marked || (suite, dir, "") in marked }

FNR == 1 {
	dir = FILENAME
	sub(/^\.\//, "", dir)
	sub(/\/[^\/]*$/, "", dir)
	name = ""
	if (dir !~ only_drives_programs) print "race", dir ":"
	if (dir == "test/compat/upgrade") print "upgrade", dir ":"
}
$1 ~ /^\/\// { next }
/^(func|var) / { name = "" }
/^func (Test|Fuzz)[^(]*\([^)]*testing\.[TF]\)/ {
	name = $2
	sub(/\(.*/, "", name)
	tests[dir ":" name] = 1
}
/(service|cluster)\.[A-Za-z]*MariaDB/ { mark("mysql") }
/Getenv\("PADDOCK_DIST"\)/ { marked["deploy", dir, ""] = 1 }
/Getenv\("TEST_REAL"\)|service\.New(Gitea|Llama)\(/ { mark("real") }
/tier\.(Slice|Size|Rounds|Sample)\(/ { mark("slice") }
/tier\.(Slice|Size|Rounds|Sample|Long)\(/ { mark("long") }

END {
	for (test in tests) {
		split(test, part, ":")
		dir = part[1]
		name = part[2]
		if (has("mysql")) print "mysql", test
		if (name ~ /^Fuzz/) print "fuzz", test
		else if (has("deploy")) print "deploy", test
		else if (has("real")) print "real", test
		else {
			if (has("slice")) print "slice", test
			if (has("long")) print "long", test
		}
	}
}

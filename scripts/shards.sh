#!/usr/bin/env bash
# Runs the shards of test/shards.txt, and keeps their results and logs in .cache/shards.
#   shards.sh run            runs each shard that has never run, or whose last run failed
#   shards.sh run GLOB...    runs the matching shards, whether or not they have passed
#   shards.sh release        runs every shard whole, unless it has passed so on this commit
#   shards.sh only REGEX     runs the tests whose DIRECTORY:TEST begins so, with their setup, and records nothing
#   shards.sh status         shows each shard's last pass
#   shards.sh names          lists the shards
#   shards.sh tests          lists each test with its shard
#   shards.sh check          fails if a test is in no shard, or a shard cannot start
#   shards.sh slice          runs the suite "slice", which is in no shard because the long shards run its tests whole
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
table=test/shards.txt state=.cache/shards
# These would narrow or change a shard, which would still count as passed.
unset MAKEFLAGS MAKELEVEL PKG SPEC ONLY ROLES IMAGE ARCH RACE UPDATE TEST_TIER TEST_MYSQL MODEL_SEED MODEL_HISTORIES TESTS BIN PADDOCK_DIST TEST_DESKTOP_IMAGE TEST_MANUAL_PAGE

# rows prints "ROW NAME MINUTES SAMPLE SUITE SETUP SELECTION". ROW is the number of the line.
rows() { awk '!/^(#|$)/ { print NR, $0 }' $table; }
rows_of() { rows | awk -v name="$1" '$2 == name { print $1 }'; }
minutes() { rows | awk -v name="$1" '$2 == name { sum += $3 } END { print sum }'; }
names() { rows | awk '!seen[$2]++ { print $2 }'; }

# suites prints "SUITE DIRECTORY:TEST".
suites() {
	local files
	mapfile -t files < <(find . \( -name '.?*' -o -name testdata -o -name node_modules \) -prune -o -name '*_test.go' -print)
	awk -f scripts/find-tests.awk "${files[@]}" | LC_ALL=C sort -u
}

# tests prints "SHARD SUITE DIRECTORY:TEST ROW", with the shard "-" if none matches.
tests() {
	suites | awk '
		NR == FNR { row[++n] = $1; name[n] = $2; suite[n] = $5; pattern[n] = "^(" $7 ")"; next }
		$1 != "slice" {
			for (i = 1; i <= n; i++) if ($1 == suite[i] && $2 ~ pattern[i]) break
			print (i <= n ? name[i] : "-"), $0, row[i]
		}' <(rows) -
}

# start ROW [--dry-run]: provides what a row needs, and runs its sample of $assigned. $unsampled stands for "all".
start() {
	local name sample suite setup selection level args
	read -r _ name _ sample suite setup selection < <(rows | awk -v row="$1" '$1 == row')
	[[ ${TEST_FULL:-} != 1 && -z ${unsampled:-} ]] || sample=all
	[ "$sample" != release ] || return 0
	if [ "$suite" = make ]; then
		read -ra args <<<"$selection"
		make "${@:2}" "${args[@]}"
		return
	fi
	mapfile -t args < <(awk -v row="$1" '$4 == row { print $3 }' <<<"$assigned")
	[ ${#args[@]} -gt 0 ] || { echo "line $1 of shard $name selects no test" >&2; return 1; }
	if [ "$sample" != all ]; then
		mapfile -t args < <(printf '%s\n' "${args[@]}" | awk -v seed="$TEST_SEED" -v n="${sample#1/}" '(NR + seed) % n == 0')
		[ ${#args[@]} -gt 0 ] || return 0
	fi
	[ "${2:-}" ] || make build || return
	for level in ${setup//,/ }; do scripts/setup.sh "$level" "${@:2}" || return; done
	scripts/test-suite.sh "${@:2}" "$suite" "${args[@]}"
}

# start_all ROW...: a failure does not stop the later rows.
start_all() {
	local row status=0
	for row; do start "$row" || status=1; done
	return $status
}

check() {
	local row name minutes sample problems unsampled=1
	assigned=$(tests)
	problems=$(
		awk '$1 == "-" { print $3, "is in no shard of the suite", $2 }' <<<"$assigned"
		while read -r row name minutes sample _; do
			[[ $minutes =~ ^[0-9]+$ && $sample =~ ^(all|release|1/[1-9][0-9]*)$ ]] || echo "line $row of shard $name lacks its minutes or its sample"
			start "$row" --dry-run </dev/null 2>&1 >/dev/null || echo "line $row of shard $name cannot start"
		done < <(rows)
	)
	[ -z "$problems" ] || die "fix $table:"$'\n'"$problems"
}

only() {
	local chosen unsampled=1
	choose_seed
	assigned=$(tests | pattern="^(${1:?name the tests, such as test/linux})" awk '$2 != "race" && $2 != "mysql" && $3 ~ ENVIRON["pattern"]')
	[ "$assigned" ] || die "no test of a shard begins with '$1': scripts/shards.sh tests lists them"
	mapfile -t chosen < <(awk '{ print $4 }' <<<"$assigned" | sort -nu)
	start_all "${chosen[@]}" || die "tests failed. To repeat them: make test-all TESTS='$1' TEST_SEED=$TEST_SEED"
}

# revision prints the commit, with a digest of any uncommitted changes.
revision() {
	local commit changes
	commit=$(git rev-parse --short=8 HEAD) || die "the shards need a Git checkout"
	changes=$(git diff --no-ext-diff --binary HEAD && git ls-files -z --others --exclude-standard | xargs -0r sha256sum)
	echo "$commit${changes:++$(sha256sum <<<"$changes" | cut -c1-6)}"
}

# results prints "NAME STATE COMMIT SEED MINUTES DATE". The state is that of a shard's last run, and the rest describes its last pass.
# A pass with TEST_FULL=1 has the state "passed-whole".
results() {
	mkdir -p $state
	touch $state/results
	names | awk '
		NF > 1 {
			result[$1] = $2
			if ($2 ~ /^passed/) pass[$1] = $3 " " $4 " " $5 " " $6
			next
		}
		{ print $1, ($1 in result ? result[$1] : "never"), ($1 in pass ? pass[$1] : "- - - -") }' $state/results -
}

status() {
	{ echo SHARD STATE COMMIT SEED MINUTES DATE && results; } | xargs printf '%-14s %-13s %-16s %-11s %-8s %s\n'
}

choose_seed() {
	export TEST_SEED=${TEST_SEED:-$((RANDOM * 32768 + RANDOM))}
	[[ $TEST_SEED =~ ^[0-9]{1,12}$ ]] || die "TEST_SEED is '$TEST_SEED': use a number of up to 12 digits"
}

slice() {
	local selected
	choose_seed
	mapfile -t selected < <(suites | awk '$1 == "slice" { print $2 }')
	say "a slice of ${#selected[@]} long tests with TEST_SEED=$TEST_SEED"
	scripts/test-suite.sh slice "${selected[@]}" || die "the slice failed. To repeat it: make test-slice TEST_SEED=$TEST_SEED"
}

# Some shards start sandboxes that reserve 10 GiB each. On a full host, they wait for many minutes before they fail.
warn_of_low_disk() {
	local dir=${TMPDIR:-/tmp} free
	free=$(df --output=avail --block-size=1G "$dir" | tail -1)
	((free >= 30)) || say "warning: $dir has only $((free)) GiB free, and some shards need 30 GiB"
}

run() {
	local glob name lines matches at began result count=0 chosen=() failed=()
	choose_seed
	for glob; do
		matches=${#chosen[@]}
		# shellcheck disable=SC2053 # a pattern
		for name in $(names); do [[ $name != $glob ]] || chosen+=("$name"); done
		[ ${#chosen[@]} -gt "$matches" ] || die "no shard matches '$glob': make test-status lists them"
	done
	if [ $# = 0 ]; then
		check
		mapfile -t chosen < <(results | awk '$2 !~ /^passed/ { print $1 }')
		[ ${#chosen[@]} -gt 0 ] || say "every shard has passed; SHARD='*' runs them again, and make test-release runs them whole"
	fi
	mkdir -p $state
	trap 'exit 130' INT
	for name in "${chosen[@]}"; do
		at=$(revision)
		assigned=$(tests)
		warn_of_low_disk
		began=$SECONDS result=passed
		[ "${TEST_FULL:-}" != 1 ] || result=passed-whole
		mapfile -t lines < <(rows_of "$name")
		say "shard $name ($((++count)) of ${#chosen[@]}, about $(minutes "$name") min) on $at with TEST_SEED=$TEST_SEED"
		# tee outlives Ctrl-C, so that a shard can print while it cleans up.
		start_all "${lines[@]}" </dev/null 2>&1 | tee -i "$state/$name.log" || { result=failed && failed+=("$name"); }
		echo "$name $result $at $TEST_SEED $(((SECONDS - began + 59) / 60)) $(date -u +%F)" >>$state/results
		say "shard $name $result ($((SECONDS - began)) s)"
	done
	[ ${#failed[@]} = 0 ] || die "shards failed, with logs in $state. To repeat them: make test-all SHARD='${failed[*]}' TEST_SEED=$TEST_SEED${TEST_FULL:+ TEST_FULL=$TEST_FULL}"
}

release() {
	local at left
	export TEST_FULL=1
	at=$(revision)
	[[ $at != *+* ]] || die "a release needs every shard on one commit: commit or remove your changes first"
	check
	mapfile -t left < <(results | awk -v at="$at" '$2 != "passed-whole" || $3 != at "" { print $1 }')
	[ ${#left[@]} = 0 ] || run "${left[@]}"
	[ "$(revision)" = "$at" ] || die "the source tree changed while the shards ran: run make test-release again"
	say "every shard has passed on $at"
}

case ${1:-} in
run | release | only | status | names | tests | check | slice) "$@" ;;
*) die "usage: shards.sh run [GLOB...] | release | only REGEX | status | names | tests | check | slice" ;;
esac

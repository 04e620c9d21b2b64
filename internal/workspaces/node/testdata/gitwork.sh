# Shell functions for the agent of save_test.go. SHARED is a directory outside the checkout.
top=$PWD
export GIT_EDITOR=true GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=protocol.file.allow GIT_CONFIG_VALUE_0=always

# edit FILE gives a file content that no other has had.
edit() {
	echo >>"$SHARED/edits"
	mkdir -p "$(dirname "$1")" && echo "edit $(wc -l <"$SHARED/edits")" >"$1"
}
commit() { edit "$1" && git add "$1" && git commit -qm "Change $1"; }

# diverge BRANCH makes the current branch conflict with the first of two commits on a new one.
diverge() { git switch -qc "$1" && commit README && commit later && git checkout -q - && commit README; }

trees() { { echo "$top"; find "$top" "$SHARED" -name .git -prune; } | sed 's|/.git$||' | sort -u; }

# visit N changes to one of the work trees.
visit() { cd "$top" && cd "$(trees | sed -n "$(($1 % $(trees | wc -l) + 1))p")" || return; }

# objects prints the id of every commit, tag and file that Git or a work tree has.
objects() {
	trees | while read -r dir; do
		cd "$dir" || exit
		state=$(git rev-parse --git-dir)
		{
			cat "$state"/MERGE_HEAD "$state"/MERGE_AUTOSTASH "$state"/rebase-*/autostash
			git rev-list -g refs/stash
			git rev-list -g HEAD
		} 2>/dev/null | git rev-list --objects --all --stdin
		git ls-files --stage | grep -v '^160000\| e69de29b' | cut -d' ' -f2-
		find . -name .git -prune -o -type f -size +0 ! -name '*.bin' -print | git hash-object --no-filters --stdin-paths
	done
}

# describe prints what a resumed run must find again. Uncommitted changes may move the current branch.
describe() {
	trees | while read -r dir; do
		cd "$dir" || exit
		[ "$dir" != "$top/lib" ] || [ -e "$top/.gitmodules" ] || continue # a removed submodule
		if [ "${dir#"$SHARED"}" != "$dir" ] && [ -z "$(git branch --show-current; git status -s)" ] && git merge-base --is-ancestor HEAD origin/main; then
			continue # a linked work tree without a branch or work of its own
		fi
		echo "== $dir on $(git branch --show-current)"
		git stash list --format='%H %s'
		git for-each-ref --format='%(refname) %(if)%(worktreepath)%(then)%(else)%(objectname)%(end)' refs/heads refs/tags refs/notes refs/bisect
		git ls-files --unmerged
		ls "$(git rev-parse --git-dir)" | grep -E '^(MERGE_HEAD|CHERRY_PICK_HEAD|REVERT_HEAD|BISECT_START|rebase-|sequencer)'
		find . -name .git -prune -o -path ./lib -prune -o -type f -exec cksum {} + | sort -k3
	done
}

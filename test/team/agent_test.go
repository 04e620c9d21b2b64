package team

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/cluster"
)

const (
	// callLimit is how long a call other than a create may take.
	callLimit = 3 * time.Minute

	unpack    = "tar -xz --no-same-owner --strip-components=1; git init -q; git config user.name agent; git config user.email agent@example.com; echo __pycache__ >.gitignore"
	unitTests = "python3 -m unittest -q tests.test_recipes.TakeTests"
	addTest   = `printf 'from more_itertools import take\nassert len(take(%[1]d, range(10**6))) == %[1]d\n' >tests/take_%[1]d.py; python3 -m tests.take_%[1]d`
	mistake   = `sed -i 's/list(islice(iterable, n))/list(islice(iterable, n + 1))/' more_itertools/recipes.py; rm -r docs; if ` + unitTests + `; then exit 1; fi`
	// The commit's name covers all files, and is also kept in memory.
	commit = "git add -A; git commit -q --allow-empty -m step; git rev-parse HEAD | tee /dev/shm/head"
	check  = `git diff --stat --exit-code HEAD >&2; git rev-parse HEAD | cmp - /dev/shm/head; cat /dev/shm/head`
)

// team has what the agents share.
type team struct {
	*cluster.Cluster
	key     string // of their tenant
	api     *client.Client
	project []byte

	commands, undos atomic.Int64

	mu    sync.Mutex
	tasks map[string]*task // by sandbox ID
}

// task is the work in one sandbox. Its agent writes it under team.mu.
type task struct {
	id    string
	heads []string // the commit after each acknowledged step
	saved int      // the index of the last one that an idle pause is known to have followed, or -1
	ended bool
}

func (m *team) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *team) shell(ctx context.Context, id, script string, input []byte) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	exit, err := m.api.Exec(ctx, client.ExecRequest{
		SandboxID: id, Command: []string{"sh", "-ec", "cd /srv; " + script}, Stdin: input, TimeoutMS: callLimit.Milliseconds(),
	}, &stdout, &stderr)
	if m.commands.Add(1); err != nil {
		return "", fmt.Errorf("%s: %w", script, err)
	}
	if exit.Code != 0 {
		return "", fmt.Errorf("%s: %+v: %s", script, exit, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// edit runs a script and commits the result, if the sandbox has all the work that it has acknowledged.
func (m *team) edit(ctx context.Context, k *task, script string, input []byte) error {
	if n := len(k.heads); n > 0 {
		if head, err := m.shell(ctx, k.id, check, nil); err != nil {
			return err
		} else if head != k.heads[n-1] {
			return fmt.Errorf("it is at %s, which is not the last of %q", head, k.heads)
		}
	}
	head, err := m.shell(ctx, k.id, script+"; "+commit, input)
	m.update(func() { k.heads = append(k.heads, head) })
	return err
}

// undo makes a mistake, thinks about it, and rolls it back.
func (m *team) undo(ctx context.Context, k *task, think func()) error {
	ctx, cancel := context.WithTimeout(ctx, 2*callLimit)
	defer cancel()
	before := k.heads[len(k.heads)-1]
	snapshot, err := m.api.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: k.id})
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	if err := m.edit(ctx, k, mistake, nil); err != nil {
		return err
	}
	think()
	if _, err := m.api.RollbackSandbox(ctx, client.RollbackRequest{SandboxID: k.id, SnapshotID: snapshot.SnapshotID}); err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	m.update(func() { k.heads = append(k.heads, before) })
	m.undos.Add(1)
	return m.api.DeleteSnapshot(ctx, snapshot.SnapshotID)
}

// runTask waits for the quota, works in a new sandbox, and deletes it. It hurries once shift has ended.
func (m *team) runTask(ctx, shift context.Context, random *rand.Rand) error {
	create := m.CommandContext(ctx, "sandbox", "create", "base", "--api-key", m.key, "--wait=15m", "--idle-pause", "1s", "--timeout", "10m", "--cpu", "1", "--memory", "256Mi")
	var stderr bytes.Buffer
	create.Stderr = &stderr
	id, err := create.Output()
	if err != nil {
		return fmt.Errorf("create: %w: %s", err, &stderr)
	}
	k := &task{id: string(bytes.TrimSpace(id)), saved: -1}
	m.update(func() { m.tasks[k.id] = k })
	think := func() {
		_ = backoff.Sleep(shift, time.Duration(500+random.IntN(20_000))*time.Millisecond) // the caller checks the shift
		if s, err := m.api.GetSandbox(ctx, k.id); err == nil && s.Status == "PAUSED" {
			m.update(func() { k.saved = len(k.heads) - 1 })
		}
	}
	err = m.edit(ctx, k, unpack, m.project)
	for steps := 4 + random.IntN(12); steps > 0 && err == nil && shift.Err() == nil; steps-- {
		if think(); steps%4 == 0 {
			err = m.undo(ctx, k, think)
		} else {
			err = m.edit(ctx, k, fmt.Sprintf(addTest, random.IntN(10_000)), nil)
		}
	}
	if err == nil {
		err = m.edit(ctx, k, unitTests+"; git fsck", nil)
	}
	m.update(func() { k.ended = true })
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	if err = cmp.Or(err, m.api.DeleteSandbox(ctx, k.id)); err != nil {
		return fmt.Errorf("sandbox %s: %w", k.id, err)
	}
	return nil
}

package guest

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

// listCommands serves commandlink.PathList.
func (g *Guest) listCommands(w http.ResponseWriter, _ *http.Request) {
	var list commandlink.List
	for _, p := range g.table.listWithDetached() {
		info := commandlink.Info{PID: p.pid(), Command: append([]string{p.config.GetCmd()}, p.config.GetArgs()...), Cwd: p.cwd}
		if isClosed(p.ended) {
			info.End = new(p.ending())
		}
		list.Commands = append(list.Commands, info)
	}
	writeJSON(w, http.StatusOK, list.Bounded())
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// ending describes how p ended. It is valid only after p.ended is closed.
func (p *process) ending() commandlink.End {
	status := p.child.status
	return commandlink.End{
		Code: int32(status.ExitStatus()), Status: statusText(status),
		TimedOut:  p.overdue.Load() && status.Signal() == syscall.SIGKILL,
		StartedAt: p.startedAt.UnixNano(), EndedAt: p.endedAt.UnixNano(),
	}
}

// watchCommand serves commandlink.PathWatch.
func (g *Guest) watchCommand(w http.ResponseWriter, r *http.Request) {
	pid, pidErr := strconv.ParseUint(r.URL.Query().Get("pid"), 10, 32)
	offset, offsetErr := strconv.ParseInt(r.URL.Query().Get("offset"), 10, 64)
	if pidErr != nil || offsetErr != nil || offset < 0 {
		httpError(w, badInput("watching a command needs its pid and an offset"))
		return
	}
	p, err := g.table.find(&envdpb.ProcessSelector{Selector: &envdpb.ProcessSelector_Pid{Pid: uint32(pid)}}, true)
	if err != nil {
		httpError(w, apiErrorf(connect.CodeNotFound, fault.CommandNotFound, "the sandbox has no command with PID %d", pid))
		return
	}
	begin, end := p.history.join()
	defer p.history.leave()
	if offset > end {
		httpError(w, apiErrorf(connect.CodeNotFound, fault.CommandLost, "offset %d is beyond the %d bytes that command %d has written", offset, end, pid))
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_ = p.sendHistory(r.Context(), flushingWriter{w}, max(offset, begin)) // It fails only if the watcher has left.
}

// sendHistory sends the output of p from offset on, and then how p ended.
func (p *process) sendHistory(ctx context.Context, w io.Writer, offset int64) error {
	position := commandlink.Watching{Offset: offset, Running: !isClosed(p.child.done)}
	if err := commandlink.WriteJSON(w, commandlink.KindWatching, position); err != nil {
		return err
	}
	for {
		c, more := p.history.next(ctx, position.Offset, p.ended)
		if err := ctx.Err(); err != nil {
			return err
		}
		if c.offset > position.Offset {
			position.Offset = c.offset
			if err := commandlink.WriteJSON(w, commandlink.KindWatching, position); err != nil {
				return err
			}
		}
		if !more {
			return commandlink.WriteJSON(w, commandlink.KindEnded, p.ending())
		}
		kind := commandlink.KindStdout
		if c.stderr {
			kind = commandlink.KindStderr
		}
		if err := commandlink.Write(w, kind, c.data); err != nil {
			return err
		}
		position.Offset += int64(len(c.data))
	}
}

// flushingWriter sends each write to the client at once.
type flushingWriter struct{ w http.ResponseWriter }

func (f flushingWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}

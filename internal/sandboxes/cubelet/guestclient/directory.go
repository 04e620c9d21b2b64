package guestclient

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// maxEntries keeps a page within maxMessageBytes: an entry has three texts of up to maxTextBytes.
const maxEntries = 1000

// ListDirectory returns one page of a directory. envd's protocol has no paging, so headers ask for
// it. Other guests ignore them and send the whole directory.
func (g *Client) ListDirectory(ctx context.Context, r *hostpb.ListDirectoryRequest) (*hostpb.ListDirectoryResponse, error) {
	if err := g.Resolve(ctx, &r.Path, r.GetUser()); err != nil {
		return nil, err
	}
	request := requestAs(r.GetUser(), &envdpb.ListDirRequest{Path: r.GetPath(), Depth: 1})
	request.Header().Set("X-Paddock-After", url.QueryEscape(r.GetAfter()))
	request.Header().Set("X-Paddock-Limit", strconv.Itoa(min(int(r.GetLimit()), maxEntries)+1)) // one more shows that a page follows
	response, err := g.files().ListDir(ctx, request)
	if connect.CodeOf(err) == connect.CodeResourceExhausted {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: "the directory has too many entries to list", Remedy: "list it with a command in the sandbox, or rebuild the template to get a guest that lists in pages"}
	}
	if err != nil {
		return nil, RPCFault(err)
	}
	entries := slices.DeleteFunc(response.Msg.GetEntries(), func(e *envdpb.EntryInfo) bool { return e.GetName() <= r.GetAfter() })
	slices.SortFunc(entries, func(a, b *envdpb.EntryInfo) int { return strings.Compare(a.GetName(), b.GetName()) })
	limit := min(int(r.GetLimit()), maxEntries, len(entries))
	page := &hostpb.ListDirectoryResponse{More: len(entries) > limit}
	for _, e := range entries[:limit] {
		page.Entries = append(page.Entries, directoryEntry(e))
	}
	return page, nil
}

func directoryEntry(e *envdpb.EntryInfo) *hostpb.DirectoryEntry {
	entry := &hostpb.DirectoryEntry{
		Name: Sanitize(e.GetName()), Type: "other", SizeBytes: max(e.GetSize(), 0), Mode: e.GetMode() & 0o777,
		Owner: Sanitize(e.GetOwner()), LinkTarget: Sanitize(e.GetSymlinkTarget()),
	}
	if e.GetType() == envdpb.FileType_FILE_TYPE_FILE {
		entry.Type = "file"
	} else if e.GetType() == envdpb.FileType_FILE_TYPE_DIRECTORY {
		entry.Type = "directory"
	}
	if e.GetModifiedTime().IsValid() { // JSON has no form for years beyond 9999
		entry.ModifiedAt = e.GetModifiedTime()
	}
	return entry
}

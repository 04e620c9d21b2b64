package guestclient

import (
	"context"
	"errors"
	"net/url"
	"path"
	"strings"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// headerSingle makes envd's Remove take only one entry, as rmdir and unlink do. Older guests ignore it.
const headerSingle = "X-Paddock-Single"

// StatFile describes the file that a path leads to. Like stat(2), it does not find a dangling link.
func (g *Client) StatFile(ctx context.Context, path, user string) (*hostpb.DirectoryEntry, error) {
	if err := g.Resolve(ctx, &path, user); err != nil {
		return nil, err
	}
	entry, err := g.find(ctx, path, user)
	if err != nil {
		return nil, err
	}
	if entry.GetType() == envdpb.FileType_FILE_TYPE_SYMLINK { // A guest describes the link itself only if it leads nowhere.
		return nil, fault.New(fault.FileNotFound, "path '%s' is a symbolic link whose target does not exist", Sanitize(entry.GetPath()))
	}
	return directoryEntry(entry), nil
}

// maxParents bounds the calls with which find examines one path.
const maxParents = 32

// find is Stat with fault.FileNotFound for a path that leads through a file. The guest of 0.4.0 reports
// that as invalid input, so find then looks for the nearest parent that exists.
func (g *Client) find(ctx context.Context, name, user string) (*envdpb.EntryInfo, error) {
	entry, err := g.Stat(ctx, name, user)
	at, parentErr := name, err
	for i := 0; i < maxParents && errors.Is(parentErr, fault.InvalidInput) && at != path.Dir(at); i++ {
		var parent *envdpb.EntryInfo
		at = path.Dir(at)
		parent, parentErr = g.Stat(ctx, at, user)
		if parentErr == nil && parent.GetType() != envdpb.FileType_FILE_TYPE_DIRECTORY {
			return nil, fault.New(fault.FileNotFound, "path '%s' does not exist: a part of it is not a directory", Sanitize(name))
		}
	}
	return entry, err
}

// RemoveFile removes a file, a link or a directory. envd's Remove takes a whole tree and accepts a
// missing path, so this looks at the path first.
func (g *Client) RemoveFile(ctx context.Context, r *hostpb.RemoveFileRequest) error {
	if err := g.Resolve(ctx, &r.Path, r.GetUser()); err != nil {
		return err
	}
	entry, err := g.find(ctx, r.GetPath(), r.GetUser())
	if err != nil {
		return err
	}
	isLink := entry.GetIsSymlink() || entry.GetSymlinkTarget() != ""
	if entry.GetPath() == "/" {
		return fault.New(fault.InvalidInput, "path '/' cannot be removed")
	}
	request := requestAs(r.GetUser(), &envdpb.RemoveRequest{Path: r.GetPath()})
	if !r.GetRecursive() {
		// With this header, a file that appears after the check below is not removed with its directory.
		request.Header().Set(headerSingle, "1")
	}
	if !r.GetRecursive() && !isLink && entry.GetType() == envdpb.FileType_FILE_TYPE_DIRECTORY {
		page, err := g.ListDirectory(ctx, &hostpb.ListDirectoryRequest{Path: r.GetPath(), User: r.GetUser(), Limit: 1})
		if err != nil {
			return err
		}
		if len(page.GetEntries()) > 0 {
			return &fault.Error{
				Code: fault.StateConflict, Message: "directory '" + Sanitize(entry.GetPath()) + "' is not empty",
				Remedy: "to remove it with everything in it, set recursive",
			}
		}
	}
	_, err = g.files().Remove(ctx, request)
	return RPCFault(err)
}

// MakeDirectory creates a directory and its parents, unless it exists.
func (g *Client) MakeDirectory(ctx context.Context, path, user string) error {
	if err := g.Resolve(ctx, &path, user); err != nil {
		return err
	}
	_, err := g.files().MakeDir(ctx, requestAs(user, &envdpb.MakeDirRequest{Path: path}))
	if connect.CodeOf(err) != connect.CodeAlreadyExists {
		return RPCFault(err)
	}
	entry, err := g.Stat(ctx, path, user) // Not every guest has checked what it is that exists.
	if err == nil && entry.GetType() != envdpb.FileType_FILE_TYPE_DIRECTORY {
		return fault.New(fault.InvalidInput, "path '%s' already exists and is not a directory", Sanitize(entry.GetPath()))
	}
	return err
}

// Resolve makes a relative path start where a user's commands do. In envd's protocol, it would start at the home directory.
func (g *Client) Resolve(ctx context.Context, name *string, user string) error {
	if *name == "" || *name == "~" || strings.HasPrefix(*name, "~/") || path.IsAbs(*name) {
		return nil
	}
	paths, err := g.Paths(ctx, user)
	if err != nil {
		return err
	}
	*name = strings.TrimSuffix(paths.GetWorkingDir(), "/") + "/" + *name // Join would remove ".." before links are resolved.
	return nil
}

// Paths returns a user's home directory, and where that user's commands start by default.
func (g *Client) Paths(ctx context.Context, user string) (*hostpb.GetPathsResponse, error) {
	var paths struct {
		Home       string `json:"home"`
		WorkingDir string `json:"workingDir"`
	}
	err := g.getOptionalJSON(ctx, "/paths?username="+url.QueryEscape(user), 64<<10, &paths)
	if errors.Is(err, errNoRoute) {
		// In envd's protocol, an empty path means the default working directory.
		if paths.Home, err = g.fullPath(ctx, "~", user); err == nil {
			paths.WorkingDir, err = g.fullPath(ctx, "", user)
		}
	}
	if err != nil {
		return nil, err
	}
	return &hostpb.GetPathsResponse{Home: sanitizePath(paths.Home), WorkingDir: sanitizePath(paths.WorkingDir)}, nil
}

// fullPath has a guest without the route /paths resolve a path, which it does only if the path exists.
func (g *Client) fullPath(ctx context.Context, path, user string) (string, error) {
	entry, err := g.Stat(ctx, path, user)
	if errors.Is(err, fault.FileNotFound) {
		return "", tooOld("name a home or working directory that does not exist yet")
	}
	return entry.GetPath(), err
}

func sanitizePath(path string) string {
	return strings.ToValidUTF8(fault.Clip(path, syscall.PathMax), "?")
}

// Package blob stores opaque data by key, in a directory or in an S3 bucket.
//
// Writes are atomic and durable. An unreachable store has a different fault code than a missing
// key, so that callers do not mistake an outage for data loss.
package blob

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Store is a Dir or an S3. Keys are slash-separated paths. It is safe for concurrent use, also by
// several processes.
type Store interface {
	Reader
	Writer
	Describer
	Bulk
	Owned
}

// Writer changes the data of a store.
type Writer interface {
	// Put stores body, which must have o's size and digest, and replaces any data at its key.
	Put(ctx context.Context, o Object, body io.Reader) error
	// PutFile moves a file into the store, and replaces any data at key.
	PutFile(ctx context.Context, key, file string) error
	// Remove removes key if it exists.
	Remove(ctx context.Context, key string) error
	// CheckWrite fails if the store refuses writes. It changes no key.
	CheckWrite(ctx context.Context) error
}

// Reader reads the data of a store.
type Reader interface {
	// Open returns the data at key, which the caller must close. A store may refuse the data only at the
	// first read, which can be empty.
	Open(ctx context.Context, key string) (io.ReadSeekCloser, Info, error)
	// Stat returns the metadata of key.
	Stat(ctx context.Context, key string) (Info, error)
	// Verify reports whether o exists with its size and digest. After an error, that is unknown.
	Verify(ctx context.Context, o Object) (bool, error)
	// List calls each for every key below dir, or for every key without a slash if dir is empty. A dir
	// of "PREFIX*" selects those of the latter that begin with PREFIX. List follows no order, and stops at the first error.
	List(ctx context.Context, dir string, each func(key string, i Info) error) error
}

// Describer reports on the store itself.
type Describer interface {
	// Free returns the available space in bytes.
	Free(ctx context.Context) (int64, error)
	// Identity returns a name that distinguishes the store from all others.
	Identity(ctx context.Context) (string, error)
	// Backend returns "dir" or "s3".
	Backend() string
	// Location returns the path of key in the file system or the bucket.
	Location(key string) string
}

// Object describes data as its writer declares it.
type Object struct {
	Key    string
	Size   uint64 // bytes
	SHA256 string // lowercase hex
}

// Info is the metadata of a stored object.
type Info struct {
	Size     int64
	Modified time.Time
}

// Namespace is one kind of data, with its keys and its faults. A store neither lists nor touches
// other keys, so namespaces with disjoint keys can share a bucket.
type Namespace struct {
	Noun        string                        // names an item in messages
	DirSetting  string                        // names the directory in messages
	CheckKey    func(key string) error        // returns fault.InvalidInput for a key outside the namespace
	Missing     func(key, store string) error // returns the fault for a key that does not exist
	Unavailable *fault.Code
}

// check also rejects keys that leave the store or could name its own files.
func (n Namespace) check(key string) error {
	if err := n.CheckKey(key); err != nil {
		return err
	}
	if !fs.ValidPath(key) || strings.HasPrefix(key, ".") {
		return fault.New(fault.InvalidInput, "%s key %q", n.Noun, key)
	}
	return nil
}

// listed returns the directory that an argument of List names, or else the prefix of keys without a slash.
func (n Namespace) listed(arg string) (dir, prefix string, err error) {
	if prefix, top := strings.CutSuffix(arg, "*"); arg == "" || top && !strings.Contains(prefix, "/") {
		return "", prefix, nil
	}
	return arg, "", n.check(arg)
}

// wrap adds a fault code to the error of a backend.
func (n Namespace) wrap(err error, missing bool, key, store string) error {
	switch {
	case errors.Is(err, errNoResponse): // A store that hangs is as unavailable as one that refuses connections.
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case missing:
		return n.Missing(key, store)
	}
	return fault.Wrap(n.Unavailable, err, "%s %s in %s", n.Noun, key, store)
}

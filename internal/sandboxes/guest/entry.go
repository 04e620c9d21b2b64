package guest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	attrPrefix   = "user.e2b." // prefix of the extended attributes that hold metadata
	maxAttrBytes = 64 << 10    // the kernel's limit on the name list and on one value
)

// entryAt describes the file at path. For a symlink it describes the target, unless the link is dangling.
func entryAt(path string, n idNames) (*envdpb.EntryInfo, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, fileError(path, err)
	}
	path = trimSlash(path)
	var target *string
	isSymlink := info.Mode()&fs.ModeSymlink != 0
	if isSymlink {
		info, target = followSymlink(path, info)
	}
	e := &envdpb.EntryInfo{
		Name: validUTF8(filepath.Base(path)), Path: validUTF8(path), Type: typeOf(info.Mode()), Size: info.Size(),
		Mode: uint32(info.Mode().Perm()), Permissions: info.Mode().String(), ModifiedTime: timestamppb.New(info.ModTime()),
		IsSymlink: isSymlink, SymlinkTarget: target, Metadata: metadataOf(path),
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		e.Owner, e.Group = validUTF8(nameOrID(n.users, st.Uid)), validUTF8(nameOrID(n.groups, st.Gid))
	}
	return e, nil
}

// followSymlink returns the file info and the path of a symlink's target.
func followSymlink(path string, link fs.FileInfo) (fs.FileInfo, *string) {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		if info, err := os.Stat(path); err == nil {
			return info, proto.String(validUTF8(real))
		}
	}
	text, err := os.Readlink(path)
	if err != nil {
		return link, nil
	}
	return link, proto.String(validUTF8(text))
}

func typeOf(m fs.FileMode) envdpb.FileType {
	switch {
	case m.IsRegular():
		return envdpb.FileType_FILE_TYPE_FILE
	case m.IsDir():
		return envdpb.FileType_FILE_TYPE_DIRECTORY
	case m&fs.ModeSymlink != 0:
		return envdpb.FileType_FILE_TYPE_SYMLINK
	}
	return envdpb.FileType_FILE_TYPE_UNSPECIFIED
}

// metadataOf returns the metadata set by an upload. It is nil on file systems without extended attributes.
func metadataOf(path string) map[string]string {
	found := map[string]string{}
	for _, name := range attrs(path, attrPrefix) {
		buffer := make([]byte, maxAttrBytes)
		if n, err := unix.Getxattr(path, name, buffer); err == nil {
			found[validUTF8(strings.TrimPrefix(name, attrPrefix))] = validUTF8(string(buffer[:n]))
		}
	}
	if len(found) == 0 {
		return nil
	}
	return found
}

// attrs lists the attributes of path whose names start with prefix.
func attrs(path, prefix string) []string {
	size, err := unix.Listxattr(path, nil)
	if err != nil || size == 0 {
		return nil
	}
	buffer := make([]byte, min(size*2, maxAttrBytes)) // the list may grow between the calls
	n, err := unix.Listxattr(path, buffer)
	if err != nil {
		return nil
	}
	var list []string
	for _, name := range strings.Split(string(buffer[:n]), "\x00") {
		if name != "" && strings.HasPrefix(name, prefix) {
			list = append(list, name)
		}
	}
	return list
}

// setMetadata replaces the metadata of path with m. Errors refer to the file as displayPath.
func setMetadata(path, displayPath string, m map[string]string) error {
	for _, name := range attrs(path, attrPrefix) {
		if _, kept := m[strings.TrimPrefix(name, attrPrefix)]; kept {
			continue
		}
		if err := unix.Removexattr(path, name); err != nil && !errors.Is(err, unix.ENODATA) {
			return err
		}
	}
	for key, value := range m {
		err := unix.Setxattr(path, attrPrefix+key, []byte(value), 0)
		if errors.Is(err, unix.ENOTSUP) {
			return badInput("path '%s': the file system does not support metadata", displayPath)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

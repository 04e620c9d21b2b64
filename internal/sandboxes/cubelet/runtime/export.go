package runtime

import (
	"context"
	"io"
	"iter"
)

// Sink takes the state of a frozen sandbox: see Driver.Export. All that it gets is untrusted.
type Sink interface {
	// List comes first, with the file list that package packs describes.
	List(list io.Reader) error
	// Pages follows once for the files and once for the memory, if that is saved. The runs are
	// sorted, and readable until it returns.
	Pages(ctx context.Context, ofFiles bool, runs iter.Seq2[Run, error]) error
}

// Run is a range of a sandbox's pages, in bytes.
type Run struct {
	Offset, Length int64
	// From has the contents at At. If it is nil, they are only in the packs that the sandbox was restored from.
	From io.ReaderAt
	At   int64
}

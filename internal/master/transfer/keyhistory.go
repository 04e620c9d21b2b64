package transfer

import (
	"context"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

const (
	historySuffix   = ".keys"
	maxHistoryBytes = 1 << 20
)

// KeyHistory returns what PutKeyHistory stored for an encryption key, or nil.
func (s *Service) KeyHistory(ctx context.Context, keyID string) ([]byte, error) {
	blobs, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	data, _, err := blobs.Get(ctx, keyID+historySuffix)
	if err != nil {
		return nil, ignore.Error(err, fault.DurableCopyMissing)
	}
	defer data.Close()
	return io.ReadAll(io.LimitReader(data, maxHistoryBytes))
}

// PutKeyHistory durably stores the sealed keys that an encryption key replaced. Nothing removes them.
func (s *Service) PutKeyHistory(ctx context.Context, keyID string, sealed []byte) error {
	blobs, _, err := s.open(ctx)
	if err != nil {
		return err
	}
	if err := blobs.Set(ctx, keyID+historySuffix, sealed); err != nil {
		return err
	}
	return blobs.Sync(keyID + historySuffix)
}

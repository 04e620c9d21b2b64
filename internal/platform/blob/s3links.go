package blob

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/minio/minio-go/v7"
)

func exactHeaders(size int64, md5base64 string) map[string]string {
	return map[string]string{"Content-Length": strconv.FormatInt(size, 10), "Content-MD5": md5base64}
}

// SignPut is Sign for a PUT that must have the size, and the header Content-MD5 with that digest.
func (s *S3) SignPut(ctx context.Context, key string, size int64, md5 []byte, ttl time.Duration) (string, error) {
	link, _, err := s.Sign(ctx, http.MethodPut, key, exactHeaders(size, base64.StdEncoding.EncodeToString(md5)), ttl)
	return link, err
}

// ChecksSignedPuts reports whether the store accepts a link of SignPut, and only with the signed content. Otherwise
// the link's holder could replace the object with other data. After an error, that is unknown.
func (s *S3) ChecksSignedPuts(ctx context.Context) (bool, error) {
	scratch, right := s.scratch(), []byte(probeData)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	defer scratch.discard(ctx, probeKey)
	wrong := append([]byte("W"), right[1:]...)
	var accepted [2]bool
	for i, body := range [][]byte{wrong, right} {
		_, err := scratch.useSigned(ctx, http.MethodPut, probeKey, exactHeaders(int64(len(right)), md5Of(right)), body)
		if e, _ := errors.AsType[minio.ErrorResponse](err); err != nil && (e.StatusCode < http.StatusMultipleChoices || isBusy(err)) {
			return false, scratch.wrapError(err, probeKey)
		}
		accepted[i] = err == nil
	}
	return !accepted[0] && accepted[1], nil
}

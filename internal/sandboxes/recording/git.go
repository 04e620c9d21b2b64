package recording

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
)

// MaxFetchBytes bounds the request of a Git fetch, which has a line for each object that the client wants or has.
const MaxFetchBytes = 8 << 20

// IsGitFetch reports whether a request asks a Git server for objects. Although it is a POST, it changes nothing.
func IsGitFetch(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/git-upload-pack") &&
		r.Header.Get("Content-Type") == "application/x-git-upload-pack-request"
}

// FetchDigest returns Key.Fetch for the body of a Git fetch. It leaves out the client's version and its session, which
// do not change the answer. It returns "" unless the body consists of Git's packet lines.
func FetchDigest(body []byte) string {
	const lengthBytes = 4 // A packet's length includes them. Smaller lengths are separators.
	sum := sha256.New()
	for len(body) > 0 {
		length, err := strconv.ParseUint(string(body[:min(len(body), lengthBytes)]), 16, 16)
		end := max(int(length), lengthBytes)
		if err != nil || end > len(body) {
			return ""
		}
		words := strings.Fields(string(body[lengthBytes:end]))
		if length < lengthBytes {
			words = []string{string(body[:lengthBytes])}
		}
		for _, word := range words {
			if !strings.HasPrefix(word, "agent=") && !strings.HasPrefix(word, "session-id=") {
				sum.Write([]byte(word + "\n"))
			}
		}
		body = body[end:]
	}
	return hex.EncodeToString(sum.Sum(nil))
}

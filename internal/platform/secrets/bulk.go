package secrets

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
)

// Overhead is the number of bytes that sealing adds.
const Overhead = 28

// SealBytes is like Seal, and appends to dst.
func (k *Key) SealBytes(dst, data, binding []byte) []byte {
	return k.aead.Seal(dst, nil, data, binding)
}

// OpenBytes is like Open, and appends to dst.
func (k *Key) OpenBytes(dst, sealed, binding []byte) (data []byte, ok bool) {
	data, err := k.aead.Open(dst, nil, sealed, binding)
	return data, err == nil
}

// Fingerprinter returns a keyed hash that is much faster than MAC for large data: the HMAC of the data's
// GMAC. The GMAC serves as a universal hash and is never revealed, so its nonce can be fixed. Only a
// holder of the key can construct collisions.
func (k *Key) Fingerprinter() (func(data []byte) [sha256.Size]byte, error) {
	block, err := aes.NewCipher(k.MAC("the key of fingerprints"))
	if err != nil {
		return nil, err
	}
	gmac, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	nonce := make([]byte, gmac.NonceSize())
	return func(data []byte) [sha256.Size]byte {
		return [sha256.Size]byte(k.MAC(string(gmac.Seal(nil, nonce, nil, data))))
	}, nil
}

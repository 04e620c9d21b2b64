// Package secrets encrypts small secrets with AES-256-GCM, under keys derived with HKDF-SHA256.
// Ciphertexts are stored and given to clients, so neither the derivation nor the format may change.
package secrets

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

const keySize, idSize = 32, 8

// Key encrypts and authenticates the secrets of one purpose. It is safe for concurrent use.
type Key struct {
	aead  cipher.AEAD
	fixed cipher.AEAD // takes its nonce from the caller
	mac   []byte
	id    string
}

// Derive returns the key for a purpose. root must be random text, not a password. The keys of
// different purposes are independent.
func Derive(root config.Secret, purpose string) (*Key, error) {
	derived, err := hkdf.Key(sha256.New, []byte(root.Reveal()), nil, purpose, 2*keySize+idSize)
	if err != nil {
		return nil, fmt.Errorf("derive the encryption key: %w", err)
	}
	block, err := aes.NewCipher(derived[:keySize])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	fixed, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return &Key{aead: aead, fixed: fixed, mac: derived[keySize : 2*keySize], id: hex.EncodeToString(derived[2*keySize:])}, nil
}

// ID returns the key's public name, 16 hex digits.
func (k *Key) ID() string { return k.id }

// Seal encrypts secret with a random nonce. The result opens only with the same binding, which
// should name the secret's owner and use.
func (k *Key) Seal(secret, binding string) []byte {
	return k.aead.Seal(nil, nil, []byte(secret), []byte(binding))
}

// SealDeterministic is Seal with a nonce derived from its arguments, so the results reveal which
// calls had equal ones.
func (k *Key) SealDeterministic(secret, binding string) []byte {
	n := k.fixed.NonceSize()
	nonce := k.MAC(fmt.Sprintf("nonce %d %s%s", len(binding), binding, secret))[:n:n]
	return k.fixed.Seal(nonce, nonce, []byte(secret), []byte(binding))
}

// Open decrypts the result of Seal. ok is false if it was altered, or has another key or binding.
func (k *Key) Open(sealed []byte, binding string) (secret string, ok bool) {
	plain, err := k.aead.Open(nil, nil, sealed, []byte(binding))
	return string(plain), err == nil
}

// MAC returns the HMAC-SHA256 of text.
func (k *Key) MAC(text string) []byte {
	h := hmac.New(sha256.New, k.mac)
	h.Write([]byte(text))
	return h.Sum(nil)
}

package factors

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"holon/transport/status"
)

// minKeyLength is in characters. 32 hexadecimal digits have 128 bits.
const minKeyLength = 32

// KeyHint is the advice for an operator who needs a key.
const KeyHint = "set user.factor_keys to the output of `openssl rand -hex 32`, the same on all nodes that run user"

// DevelopmentKey takes the place of the setting in development and in tests. It protects nothing.
const DevelopmentKey = "00000000000000000000000000000000"

var (
	errNoKey = status.New(status.Conflict, "totp_not_available", "this service is not set up for time-based codes").
			With(status.DetailHint, KeyHint)
	errKeyMissing = status.New(status.Unavailable, "factor_key_missing", "this service cannot decrypt the secret of your time-based codes").
			With(status.DetailHint, "use a passkey or a recovery code; the operator must put the secret's key back into user.factor_keys")
)

// Keys encrypt the secrets of time-based codes with AES-256-GCM. The first key encrypts, and all keys decrypt.
type Keys []key

type key struct {
	id   string
	aead cipher.AEAD
}

// encryptedSecret is the secret of a factor, as the database and a ticket hold it.
type encryptedSecret struct {
	KeyID      string `json:"key_id"`
	Ciphertext []byte `json:"ciphertext"`
}

// ParseKeys parses the items of the setting. White space separates keys too, because a file has one on each line. Errors quote no key.
func ParseKeys(items ...string) (Keys, error) {
	var keys Keys
	for i, text := range strings.Fields(strings.Join(items, " ")) {
		if _, err := hex.DecodeString(text); err != nil || len(text) < minKeyLength { // a phrase or a file's path could be guessed
			return nil, fmt.Errorf("key %d is not %d or more hexadecimal digits: make one with `openssl rand -hex 32`", i+1, minKeyLength)
		}
		k, err := deriveKey(text)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}

func deriveKey(text string) (key, error) {
	const aesKeySize, idSize = 32, 8
	derived, err := hkdf.Key(sha256.New, []byte(text), nil, "holon user.factor_keys", aesKeySize+idSize)
	if err != nil {
		return key{}, err
	}
	block, err := aes.NewCipher(derived[:aesKeySize])
	if err != nil {
		return key{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return key{id: hex.EncodeToString(derived[aesKeySize:]), aead: aead}, err
}

// index returns the position of the key with this ID, or -1.
func (keys Keys) index(id string) int {
	return slices.IndexFunc(keys, func(k key) bool { return k.id == id })
}

// encrypt needs at least one key. It binds the secret to its account and factor, so that a copy in another row is useless.
func (keys Keys) encrypt(accountID, factorID, secret string) encryptedSecret {
	return encryptedSecret{KeyID: keys[0].id, Ciphertext: keys[0].aead.Seal(nil, nil, []byte(secret), associatedData(accountID, factorID))}
}

// decrypt returns errKeyMissing if no key fits.
func (keys Keys) decrypt(accountID, factorID string, e encryptedSecret) (string, error) {
	i := keys.index(e.KeyID)
	if i < 0 {
		return "", errKeyMissing
	}
	secret, err := keys[i].aead.Open(nil, nil, e.Ciphertext, associatedData(accountID, factorID))
	if err != nil {
		return "", errKeyMissing
	}
	return string(secret), nil
}

func associatedData(accountID, factorID string) []byte { return []byte(accountID + " " + factorID) }

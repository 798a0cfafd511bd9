package core

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"

	"holon/transport/status"
)

// maxTicketTTL is the longest time for which a ticket is valid, and so the time for which its use must be remembered.
const maxTicketTTL = time.Hour

// ErrInvalidTicket refuses a ticket that is forged, expired, used or meant for another purpose.
var ErrInvalidTicket = status.New(status.Unauthenticated, "sign_in_expired", "this step has expired, or has been completed already").
	With(status.DetailHint, "start again")

// TicketRows are the operations on the table of used tickets.
type TicketRows interface {
	Contains(ctx context.Context, digest []byte) (bool, error)
	// Insert returns false if the table has the digest already.
	Insert(ctx context.Context, digest []byte, keptUntil time.Time) (bool, error)
	// RemoveExpired removes a limited number of the rows that were to be kept until before the given time.
	RemoveExpired(ctx context.Context, before time.Time) error
}

// Tickets issues and checks tickets. A ticket is the state between two steps of a sign-in, which the client holds in encrypted form. All
// replicas have the key, so any of them can take the next step. A stranger who begins sign-ins thus causes no write.
//
// The keys of tickets are derived from those that sign access tokens, so that a rotation replaces both.
type Tickets struct {
	store Store[AccountTables]
	now   func() time.Time
}

// ticketContent is what a ticket encrypts.
type ticketContent struct {
	ExpiresAt int64           `json:"exp"` // in seconds since 1970
	Value     json.RawMessage `json:"v"`
}

// Seal returns a ticket with the JSON of value, which only Open with the same purpose accepts.
func (t *Tickets) Seal(ctx context.Context, purpose string, value any, ttl time.Duration) (string, error) {
	ciphers, err := t.ciphers(ctx, purpose)
	if err != nil {
		return "", err
	}
	encoded, err := json.Marshal(value)
	if err != nil {
		return "", fmt.Errorf("encode a ticket for %s: %w", purpose, err)
	}
	content, err := json.Marshal(ticketContent{ExpiresAt: t.now().Add(min(ttl, maxTicketTTL)).Unix(), Value: encoded})
	return base64.RawURLEncoding.EncodeToString(ciphers[0].Seal(nil, nil, content, nil)), err
}

// Open decodes a ticket into value, or returns ErrInvalidTicket. It does not check whether the ticket has been used.
func (t *Tickets) Open(ctx context.Context, purpose, ticket string, value any) error {
	sealed, err := base64.RawURLEncoding.DecodeString(ticket)
	if err != nil {
		return ErrInvalidTicket
	}
	ciphers, err := t.ciphers(ctx, purpose)
	if err != nil {
		return err
	}
	for _, aead := range ciphers {
		plain, err := aead.Open(nil, nil, sealed, nil)
		if err != nil {
			continue
		}
		var content ticketContent
		if err := json.Unmarshal(plain, &content); err == nil && t.now().Unix() < content.ExpiresAt {
			return json.Unmarshal(content.Value, value)
		}
	}
	return ErrInvalidTicket
}

// Use records the use of an opened ticket in the transaction of ctx. A second use fails with ErrInvalidTicket.
func (t *Tickets) Use(ctx context.Context, ticket string) error {
	return t.store.Join(ctx, func(ctx context.Context, db AccountTables) error {
		now := t.now()
		if err := db.Tickets.RemoveExpired(ctx, now); err != nil {
			return err
		}
		isNew, err := db.Tickets.Insert(ctx, ticketDigest(ticket), now.Add(maxTicketTTL+expiryMargin))
		if err == nil && !isNew {
			return ErrInvalidTicket
		}
		return err
	})
}

// ticketDigest identifies an opened ticket. It hashes the decoded bytes, because base64 has several spellings for them.
func ticketDigest(ticket string) []byte {
	sealed, _ := base64.RawURLEncoding.DecodeString(ticket) // Open has checked it
	return hashSecret(sealed)
}

// ciphers returns the ciphers for a purpose: that of the current signing key, and then those of the keys that may have a valid ticket.
func (t *Tickets) ciphers(ctx context.Context, purpose string) ([]cipher.AEAD, error) {
	var keys []SigningKey
	err := readAnywhere(t.store)(ctx, func(ctx context.Context, db AccountTables) (err error) {
		keys, err = db.SigningKeys.List(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	current := findSigningKeyByState(keys, KeyCurrent)
	if current == nil {
		return nil, errNotStarted
	}
	inUse := []SigningKey{*current}
	for _, key := range keys {
		if key.State == KeyPrevious && t.now().Sub(key.RetiredAt) < maxTicketTTL {
			inUse = append(inUse, key)
		}
	}
	ciphers := make([]cipher.AEAD, len(inUse))
	for i, key := range inUse {
		if ciphers[i], err = newTicketCipher(key.Private.Seed(), purpose); err != nil {
			return nil, err
		}
	}
	return ciphers, nil
}

// newTicketCipher returns AES-GCM with a key of its own for the purpose.
func newTicketCipher(secret []byte, purpose string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, nil, "ticket for "+purpose, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

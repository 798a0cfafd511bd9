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
type Tickets struct {
	store   Store[AccountTables]
	devices *Devices // its key is the secret from which the keys of tickets are derived
	now     func() time.Time
}

// ticketContent is what a ticket encrypts.
type ticketContent struct {
	ExpiresAt int64           `json:"exp"` // in seconds since 1970
	Value     json.RawMessage `json:"v"`
}

// Seal returns a ticket with the JSON of value, which only Open with the same purpose accepts. Call it outside of a transaction.
func (t *Tickets) Seal(ctx context.Context, purpose string, value any, ttl time.Duration) (string, error) {
	aead, err := t.cipher(ctx, purpose)
	if err != nil {
		return "", err
	}
	encoded, err := json.Marshal(value)
	if err != nil {
		return "", fmt.Errorf("encode a ticket for %s: %w", purpose, err)
	}
	content, err := json.Marshal(ticketContent{ExpiresAt: t.now().Add(min(ttl, maxTicketTTL)).Unix(), Value: encoded})
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, content, nil)), err
}

// Open decodes a ticket into value, or returns ErrInvalidTicket. It does not check whether the ticket has been used.
func (t *Tickets) Open(ctx context.Context, purpose, ticket string, value any) error {
	aead, err := t.cipher(ctx, purpose)
	if err != nil {
		return err
	}
	sealed, err := base64.RawURLEncoding.DecodeString(ticket)
	if err != nil {
		return ErrInvalidTicket
	}
	plain, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return ErrInvalidTicket
	}
	var content ticketContent
	if err := json.Unmarshal(plain, &content); err != nil || t.now().Unix() >= content.ExpiresAt {
		return ErrInvalidTicket
	}
	return json.Unmarshal(content.Value, value)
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

// cipher returns AES-GCM with the key for a purpose.
func (t *Tickets) cipher(ctx context.Context, purpose string) (cipher.AEAD, error) {
	secret, err := t.devices.key(ctx)
	if err != nil {
		return nil, err
	}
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

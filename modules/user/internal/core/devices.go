package core

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"holon/modules/user"
)

const (
	// deviceTokenTTL is how long a device token is valid. Each sign-in renews it.
	deviceTokenTTL = 365 * 24 * time.Hour
	// maxDeviceTokens limits the tokens that one request can have checked.
	maxDeviceTokens = 4
	deviceKeySize   = 32
	deviceMACSize   = 16
)

// Devices issues and checks device tokens, as OWASP describes them under the name "device cookies". A token shows that its holder has
// once entered an account's password. It signs nobody in, and only earns a limit on wrong passwords that strangers cannot use up.
//
// A token is the account's ID, a dot and the deviceClaims with their MAC, both in base64. The module stores only the key of the MAC.
type Devices struct {
	store   Store[AccountTables]
	tickets *Tickets
	now     func() time.Time
	// cachedKey is nil until the first use. The key never changes.
	cachedKey atomic.Pointer[deviceKey]
}

// deviceClaims are the signed part of a device token. Clients keep them for a year, so their layout must not change.
type deviceClaims struct {
	// ID is random, and stays the same when the token is renewed.
	ID [12]byte
	// ExpiresAt is in seconds since 1970.
	ExpiresAt int64
	// Password is a MAC of the password hash that the account had at the sign-in.
	Password [8]byte
}

// device is the client of a password check.
type device struct {
	key deviceKey
	// name identifies the device in rate limits. It is "" for a stranger.
	name string
	// id is the ID for the device's next token.
	id [12]byte
}

// IdentifyDevice returns the name under which rate limits count the holder of a device token or a sign-in token.
func (d *Devices) IdentifyDevice(ctx context.Context, req user.IdentifyDeviceRequest) (user.Device, error) {
	if req.SignInToken != "" {
		var pending pendingSignIn
		if err := d.tickets.Open(ctx, signInTokenPurpose, req.SignInToken, &pending); err != nil {
			return user.Device{}, err
		}
		return user.Device{Name: "second step of " + pending.AccountID}, nil
	}
	found, err := d.identify(ctx, req.Email, req.DeviceToken)
	return user.Device{Name: found.name}, err
}

// identify returns the device that has sent tokens, which are separated by spaces, with a password for this email address.
func (d *Devices) identify(ctx context.Context, email, tokens string) (device, error) {
	key, err := d.key(ctx)
	if err != nil {
		return device{}, err
	}
	found := device{key: key, id: [12]byte(randomBytes(12))}
	candidates := strings.Fields(tokens)
	for _, token := range candidates[:min(len(candidates), maxDeviceTokens)] {
		accountID, claims, isAuthentic := key.parse(token)
		if !isAuthentic || d.now().Unix() >= claims.ExpiresAt {
			continue
		}
		account, err := d.readAccountWithEmail(ctx, accountID, email)
		switch {
		case errors.Is(err, ErrNotFound):
			continue
		case err != nil:
			return device{}, err
		case claims.Password == key.passwordMAC(claims.ID, account):
			found.id = claims.ID
			found.name = "device " + hex.EncodeToString(claims.ID[:])
		default:
			// Someone who knew an earlier password may have collected any number of tokens, so all those tokens count as one device.
			found.name = "earlier devices of " + account.ID
		}
		break
	}
	return found, nil
}

// readAccountWithEmail returns the account with this ID if email signs in to it, and otherwise ErrNotFound. It looks up no other
// account's address, because the time that this takes would reveal whether that account exists.
func (d *Devices) readAccountWithEmail(ctx context.Context, id, email string) (Account, error) {
	account, err := readAccount(ctx, d.store.View, AccountReader.ByID, id)
	if err != nil {
		return Account{}, err
	}
	if len(email) > user.MaxEmail || CanonicalEmail(account.Email) != CanonicalEmail(email) {
		return Account{}, ErrNotFound
	}
	account, err = readAccount(ctx, d.store.View, AccountReader.ByEmail, email) // two spellings may belong to two older accounts
	if err == nil && account.ID != id {
		return Account{}, ErrNotFound
	}
	return account, err
}

func (d *Devices) key(ctx context.Context) (key deviceKey, err error) {
	if cached := d.cachedKey.Load(); cached != nil {
		return *cached, nil
	}
	err = d.store.View(ctx, func(ctx context.Context, db AccountTables) (err error) {
		key, err = db.SigningKeys.DeviceKey(ctx)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case key == nil:
		return nil, errNotStarted
	}
	d.cachedKey.Store(&key)
	return key, nil
}

// newToken returns the token for a device that has entered the account's current password.
func (d device) newToken(account Account, now time.Time) string {
	claims := deviceClaims{ID: d.id, ExpiresAt: now.Add(deviceTokenTTL).Unix(), Password: d.key.passwordMAC(d.id, account)}
	signed, _ := binary.Append(nil, binary.BigEndian, claims) // fails only for a type without a fixed size
	signed = append(signed, d.key.mac("token", signed, account.ID)...)
	return base64.RawURLEncoding.EncodeToString([]byte(account.ID)) + "." + base64.RawURLEncoding.EncodeToString(signed)
}

// deviceKey is the secret that makes device tokens unforgeable.
type deviceKey []byte

func (k deviceKey) parse(token string) (accountID string, claims deviceClaims, isAuthentic bool) {
	encodedID, encodedClaims, _ := strings.Cut(token, ".")
	id, idErr := base64.RawURLEncoding.DecodeString(encodedID)
	signed, claimsErr := base64.RawURLEncoding.DecodeString(encodedClaims)
	size, sizeErr := binary.Decode(signed, binary.BigEndian, &claims)
	if errors.Join(idErr, claimsErr, sizeErr) != nil {
		return "", deviceClaims{}, false
	}
	return string(id), claims, hmac.Equal(signed[size:], k.mac("token", signed[:size], string(id)))
}

func (k deviceKey) passwordMAC(deviceID [12]byte, account Account) [8]byte {
	return [8]byte(k.mac("password", deviceID[:], account.PasswordHash))
}

// mac authenticates data, whose size is fixed for each purpose, together with text.
func (k deviceKey) mac(purpose string, data []byte, text string) []byte {
	sum := hmac.New(sha256.New, k)
	sum.Write([]byte(purpose))
	sum.Write(data)
	sum.Write([]byte(text))
	return sum.Sum(nil)[:deviceMACSize]
}

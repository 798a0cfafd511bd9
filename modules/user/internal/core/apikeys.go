package core

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"slices"
	"strings"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// keyRevocationTTL is how long gateways remember a revoked API key, in case a restore brings it back.
const keyRevocationTTL = 30 * 24 * time.Hour

// APIKey is what the module keeps of a program's key: of its text the SHA-256.
type APIKey struct {
	ID, Owner, Name string
	Digest          []byte
	Scopes          []string
	CreatedAt       time.Time
	// ExpiresAt is zero for never.
	ExpiresAt time.Time
	// OwnerEmail is that of the owner's account. Insert does not write it.
	OwnerEmail string
}

func (k APIKey) isExpired(now time.Time) bool {
	return !k.ExpiresAt.IsZero() && !now.Before(k.ExpiresAt)
}

// info is the key as others see it.
func (k APIKey) info() user.APIKey {
	return user.APIKey{
		ID: k.ID, Owner: k.Owner, OwnerEmail: k.OwnerEmail, Name: k.Name, Scopes: k.Scopes,
		CreatedAt: k.CreatedAt, ExpiresAt: k.ExpiresAt,
	}
}

// APIKeyRows are the operations on API keys. A key whose owner has no account is none.
type APIKeyRows interface {
	ByID(ctx context.Context, id string) (APIKey, error)
	// ListAfter are sorted by owner and name.
	ListAfter(ctx context.Context, owner, name string, limit int) ([]APIKey, error)
	CountByOwner(ctx context.Context, owner string) (int, error)
	// Insert answers ErrKeyNameTaken where the owner has a key of this name.
	Insert(ctx context.Context, k APIKey) error
	Remove(ctx context.Context, id string) error
	RemoveExpired(ctx context.Context, owner string, now time.Time) error
}

// APIKeys creates, checks, lists and revokes the keys with which programs act for users.
type APIKeys struct {
	store       Store[APIKeyTables]
	revocations *Revocations
	now         func() time.Time
}

// CreateAPIKey makes a key for the account with this address. Keys of the account that have expired make room for it.
func (k *APIKeys) CreateAPIKey(ctx context.Context, req user.CreateAPIKeyRequest) (user.CreateAPIKeyReply, error) {
	if err := cmp.Or(validateName(req.Name, user.MaxAPIKeyName), validateScopes(req.Scopes), validateTTL(req.TTL)); err != nil {
		return user.CreateAPIKeyReply{}, err
	}
	text := newAPIKeyText()
	key := APIKey{Name: req.Name, Scopes: slices.Clone(req.Scopes)}
	key.ID, key.Digest, _ = user.ParseAPIKey(string(text))
	err := k.store.Update(ctx, func(ctx context.Context, db APIKeyTables) error {
		account, err := db.Accounts.ByEmail(ctx, req.Email)
		if err != nil {
			return err
		}
		key.Owner, key.OwnerEmail, key.CreatedAt = account.ID, account.Email, k.now()
		if req.TTL > 0 {
			key.ExpiresAt = key.CreatedAt.Add(req.TTL).Truncate(time.Microsecond)
		}
		return addAPIKey(ctx, db, key)
	})
	switch {
	case errors.Is(err, ErrKeyNameTaken):
		return user.CreateAPIKeyReply{}, status.New(status.Conflict, "api_key_name_taken", "the user has an API key of this name").
			With(status.DetailHint, "use another name, or revoke that one first: holon apikey ls --owner EMAIL")
	case err != nil:
		return user.CreateAPIKeyReply{}, StatusError(err)
	}
	return user.CreateAPIKeyReply{APIKey: key.info(), Text: text}, nil
}

func addAPIKey(ctx context.Context, db APIKeyTables, k APIKey) error {
	if err := db.APIKeys.RemoveExpired(ctx, k.Owner, k.CreatedAt); err != nil {
		return err
	}
	n, err := db.APIKeys.CountByOwner(ctx, k.Owner)
	if err != nil {
		return err
	}
	if n >= user.MaxAPIKeys {
		return status.New(status.Conflict, "too_many_api_keys", "the user already has the maximum of %d API keys", n).
			With(status.DetailHint, "revoke unused keys: holon apikey ls --owner EMAIL")
	}
	return db.APIKeys.Insert(ctx, k)
}

func validateTTL(ttl time.Duration) error {
	if ttl != 0 && (ttl < user.MinAPIKeyTTL || ttl > user.MaxAPIKeyTTL) {
		return status.New(status.Invalid, "", "ttl must be %s to %d days, or 0 for a key that never expires, not %s",
			user.MinAPIKeyTTL, user.MaxAPIKeyTTL/(24*time.Hour), ttl)
	}
	return nil
}

// keyEncoding are those of a key: base32 has five bits a letter, so that 10 and 25 random bytes fill id and secret to the
// last bit.
var keyEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

func newAPIKeyText() user.APIKeyText {
	raw := randomBytes(keyEncoding.DecodedLen(user.APIKeyIDLength) + keyEncoding.DecodedLen(user.APIKeySecretLength))
	text := strings.ToLower(keyEncoding.EncodeToString(raw))
	return user.APIKeyText(user.APIKeyPrefix + text[:user.APIKeyIDLength] + "_" + text[user.APIKeyIDLength:])
}

// CheckAPIKey tells whom a key stands for. Time may tell an unknown id from a known one, and that is no matter: ids are
// public. How much of a digest is right it does not tell, nor does a digest tell anything of the secret.
func (k *APIKeys) CheckAPIKey(ctx context.Context, req user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
	var key APIKey
	err := k.store.View(ctx, func(ctx context.Context, db APIKeyTables) (err error) {
		key, err = db.APIKeys.ByID(ctx, req.ID)
		return err
	})
	switch {
	case err != nil && !errors.Is(err, ErrNotFound):
		return user.CheckAPIKeyReply{}, err
	case err != nil || len(req.Digest) != sha256.Size || subtle.ConstantTimeCompare(key.Digest, req.Digest) != 1:
		return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid").
			With(status.DetailHint, "it was revoked or is incomplete; the operator can create another: holon apikey create")
	case key.isExpired(k.now()): // only who has the key gets here
		return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "api_key_expired", "the API key has expired").
			With(status.DetailHint, "the operator can create another: holon apikey create")
	}
	return user.CheckAPIKeyReply{Subject: key.Owner, Scopes: key.Scopes, Key: key.ID, ExpiresAt: key.ExpiresAt}, nil
}

const apiKeyListName = "api_keys"

// maxKeysScanned is how many keys are read for a page at most, so that a page costs the same however many have expired.
const maxKeysScanned = 500

// ListAPIKeys returns living keys by owner and name. A cursor is of both, parted by a slash, which no id has. A page may have fewer than
// are asked for, or none, and others behind it.
func (k *APIKeys) ListAPIKeys(ctx context.Context, req user.ListAPIKeysRequest) (user.APIKeyPage, error) {
	limit, after, err := parsePage(apiKeyListName, req.Limit, req.Cursor)
	if err != nil {
		return user.APIKeyPage{}, err
	}
	var page user.APIKeyPage
	err = k.store.View(ctx, func(ctx context.Context, db APIKeyTables) error {
		owner, name, _ := strings.Cut(after, "/")
		if req.Email != "" {
			account, err := db.Accounts.ByEmail(ctx, req.Email)
			if err != nil {
				return err
			}
			owner = account.ID // whose page it is does not hang on the cursor
		}
		page, err = k.readValidKeys(ctx, db, owner, name, req.Email != "", limit)
		return err
	})
	if err != nil {
		return user.APIKeyPage{}, StatusError(err)
	}
	return page, nil
}

// readValidKeys are those behind an owner's key of a name, or only the others of this owner.
func (k *APIKeys) readValidKeys(ctx context.Context, db APIKeyTables, owner, name string, singleOwner bool, limit int) (user.APIKeyPage, error) {
	page, now, firstOwner := user.APIKeyPage{Items: []user.APIKey{}}, k.now(), owner
	for scanned := 0; scanned < maxKeysScanned; scanned += limit + 1 {
		keys, err := db.APIKeys.ListAfter(ctx, owner, name, limit+1)
		if err != nil {
			return page, err
		}
		for _, key := range keys {
			switch {
			case singleOwner && key.Owner != firstOwner:
				return page, nil
			case key.isExpired(now):
			case len(page.Items) == limit:
				page.NextCursor = contract.EncodeCursor(apiKeyListName, owner+"/"+name)
				return page, nil
			default:
				page.Items = append(page.Items, key.info())
			}
			owner, name = key.Owner, key.Name
		}
		if len(keys) <= limit {
			return page, nil
		}
	}
	page.NextCursor = contract.EncodeCursor(apiKeyListName, owner+"/"+name)
	return page, nil
}

// RevokeAPIKey ends a key. An id that is none is not repeated in the answer: it may be a text that went astray.
func (k *APIKeys) RevokeAPIKey(ctx context.Context, req user.RevokeAPIKeyRequest) (user.APIKey, error) {
	var key APIKey
	err := k.store.Update(ctx, func(ctx context.Context, db APIKeyTables) (err error) {
		if key, err = db.APIKeys.ByID(ctx, req.ID); err != nil {
			return err
		}
		return errors.Join(db.APIKeys.Remove(ctx, key.ID),
			k.revocations.revoke(ctx, db.Revocations, user.Revocation{User: key.Owner, Session: user.APIKeyPrefix + key.ID, Until: k.now().Add(keyRevocationTTL)}))
	})
	if errors.Is(err, ErrNotFound) {
		err = status.New(status.NotFound, "api_key_not_found", "there is no such API key").
			With(status.DetailHint, "holon apikey ls shows the ids of all keys")
	}
	if err != nil {
		return user.APIKey{}, err
	}
	return key.info(), nil
}

// Gone tells which API keys and accounts are there no more.
func (k *APIKeys) Gone(ctx context.Context, req user.GoneRequest) (reply user.GoneReply, err error) {
	if n := len(req.APIKeys) + len(req.Users); n > user.MaxGone {
		return reply, status.New(status.Invalid, "", "a request can have at most %d ids, not %d", user.MaxGone, n)
	}
	now := k.now()
	err = k.store.View(ctx, func(ctx context.Context, db APIKeyTables) error {
		reply = user.GoneReply{}
		for _, id := range req.APIKeys {
			switch key, err := db.APIKeys.ByID(ctx, id); {
			case errors.Is(err, ErrNotFound) || err == nil && key.isExpired(now):
				reply.APIKeys = append(reply.APIKeys, id)
			case err != nil:
				return err
			}
		}
		for _, id := range req.Users {
			switch _, err := db.Accounts.ByID(ctx, id); {
			case errors.Is(err, ErrNotFound):
				reply.Users = append(reply.Users, id)
			case err != nil:
				return err
			}
		}
		return nil
	})
	return reply, err
}

// validateScopes takes what a key may be for. A scope that is misspelt covers nothing, and a key that fails much later is
// hard to explain, so the form is held to here; whether there is such a module is not, since it may come.
func validateScopes(scopes []string) error {
	switch {
	case len(scopes) == 0:
		return status.New(status.Invalid, "", "scopes must name what the key is for").
			With(status.DetailHint, "module:order allows one module, and * allows everything that the key's owner may do")
	case len(scopes) > user.MaxScopes:
		return status.New(status.Invalid, "", "scopes must be %d at most, not %d", user.MaxScopes, len(scopes)).
			With(status.DetailHint, "a name that ends in * matches all names with that prefix: route:list-*")
	case len(scopes) > 1 && slices.Contains(scopes, contract.ScopeAll):
		return status.New(status.Invalid, "", "the scope * allows everything, so the other scopes have no effect").
			With(status.DetailHint, "leave out * or the others")
	}
	for i, scope := range scopes {
		if slices.Contains(scopes[:i], scope) {
			return status.New(status.Invalid, "", "the scope %.80q is given twice", scope)
		}
		if err := validateScope(scope); err != nil {
			return err
		}
	}
	return nil
}

func validateScope(scope string) error {
	if scope == contract.ScopeAll {
		return nil
	}
	kinds := user.ScopeKinds()
	kind, name, found := strings.Cut(scope, ":")
	switch {
	case !found:
		err := status.New(status.Invalid, "", "the scope %.80q is neither * nor kind:name", scope)
		if isScopeName(scope) {
			return err.With(status.DetailHint, "did you mean module:"+scope+"?")
		}
		return err.With(status.DetailHint, "such as module:order")
	case !slices.Contains(kinds, kind):
		err := status.New(status.Invalid, "", "the scope %.80q has an unknown kind: use %s", scope, strings.Join(kinds, ", "))
		if suggestion := suggestScopeKind(kind, kinds); suggestion != "" && isScopeName(name) {
			return err.With(status.DetailHint, "did you mean "+suggestion+":"+name+"?")
		}
		return err
	case !isScopeName(name):
		return status.New(status.Invalid, "",
			"the name in the scope %.80q must have 1 to %d small letters, digits, dots, dashes and underscores, and may end in *",
			scope, user.MaxScope)
	}
	return nil
}

// isScopeName reports whether a name can follow the colon. The * at its end counts.
func isScopeName(name string) bool {
	if name == "" || len(name) > user.MaxScope {
		return false
	}
	return !strings.ContainsFunc(strings.TrimSuffix(name, "*"), func(char rune) bool {
		return (char < 'a' || char > 'z') && (char < '0' || char > '9') && !strings.ContainsRune("._-", char)
	})
}

// suggestScopeKind returns the kind that was probably meant, "" for none. Plurals, abbreviations and most slips begin as their
// kind does, and no two kinds begin with the same two letters.
func suggestScopeKind(kind string, kinds []string) string {
	for _, k := range kinds {
		if len(kind) >= 2 && strings.EqualFold(kind[:2], k[:2]) {
			return k
		}
	}
	return ""
}

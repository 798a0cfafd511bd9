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

// keyRevocationTTL is how long a revoked API key stays on the gateways' list of revocations. The list keeps the key invalid even if
// restoring a backup brings the key back into the database.
const keyRevocationTTL = 30 * 24 * time.Hour

// APIKey is an API key as the module stores it. The key's text is not stored: Digest is its SHA-256.
type APIKey struct {
	ID, Owner, Name string
	Digest          []byte
	Scopes          []string
	CreatedAt       time.Time
	// ExpiresAt is zero for a key that never expires.
	ExpiresAt time.Time
	// OwnerEmail and OwnerSuspended are read from the owner's account. APIKeyRows.Insert does not write them.
	OwnerEmail     string
	OwnerSuspended bool
}

func (k APIKey) isExpired(now time.Time) bool {
	return !k.ExpiresAt.IsZero() && !now.Before(k.ExpiresAt)
}

// toPublicAPIKey converts the API key to the public type user.APIKey, which has no digest.
func (k APIKey) toPublicAPIKey() user.APIKey {
	return user.APIKey{
		ID: k.ID, Owner: k.Owner, OwnerEmail: k.OwnerEmail, Name: k.Name, Scopes: k.Scopes,
		CreatedAt: k.CreatedAt, ExpiresAt: k.ExpiresAt,
	}
}

// APIKeyRows are the operations on the table of API keys. ByID and ListAfter leave out keys whose owner has no account.
type APIKeyRows interface {
	ByID(ctx context.Context, id string) (APIKey, error)
	// ListAfter returns up to limit API keys, sorted by owner and name. It starts after the key with the given owner and name.
	ListAfter(ctx context.Context, owner, name string, limit int) ([]APIKey, error)
	CountByOwner(ctx context.Context, owner string) (int, error)
	// Insert returns ErrKeyNameTaken if the owner already has a key with this name.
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

// CreateAPIKey creates a key for the account with an email address.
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
		return user.CreateAPIKeyReply{}, ToStatusError(err)
	}
	return user.CreateAPIKeyReply{APIKey: key.toPublicAPIKey(), Text: text}, nil
}

// addAPIKey inserts a key unless its owner has too many. It first removes the owner's expired keys, so that they do not count.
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

// keyEncoding turns random bytes into the characters of an API key. Base32 has five bits per character, so no padding is needed: the
// ID takes exactly 10 bytes, and the secret 25.
var keyEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

func newAPIKeyText() user.APIKeyText {
	raw := randomBytes(keyEncoding.DecodedLen(user.APIKeyIDLength) + keyEncoding.DecodedLen(user.APIKeySecretLength))
	text := strings.ToLower(keyEncoding.EncodeToString(raw))
	return user.APIKeyText(user.APIKeyPrefix + text[:user.APIKeyIDLength] + "_" + text[user.APIKeyIDLength:])
}

// CheckAPIKey returns the owner and the scopes of a key. It compares digests in constant time. Its duration may reveal whether an ID
// exists, which is harmless because IDs are public.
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
			With(status.DetailHint, "it was revoked or is incomplete; ask the operator for a new key")
	case key.isExpired(k.now()): // only a caller with the right secret learns that the key has expired
		return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "api_key_expired", "the API key has expired").
			With(status.DetailHint, "ask the operator for a new key")
	case key.OwnerSuspended:
		return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "account_suspended", "the API key's owner is suspended")
	}
	return user.CheckAPIKeyReply{Subject: key.Owner, Scopes: key.Scopes, Key: key.ID, ExpiresAt: key.ExpiresAt}, nil
}

// apiKeyListName is put into the pagination cursors of the list of API keys, so that a cursor of another list is rejected.
const apiKeyListName = "api_keys"

// maxKeysScanned limits the keys that are read for one page, so that many expired keys cannot make a page slow.
const maxKeysScanned = 500

// ListAPIKeys returns a page of valid keys, sorted by owner and name. A page may be short or empty although more pages follow. The
// cursor holds the last owner and name, separated by a slash, which no ID contains.
func (k *APIKeys) ListAPIKeys(ctx context.Context, req user.ListAPIKeysRequest) (user.APIKeyPage, error) {
	limit, after, err := parsePageRequest(apiKeyListName, req.Limit, req.Cursor)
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
			owner = account.ID // a cursor must not select another owner's keys
		}
		page, err = k.readValidKeys(ctx, db, owner, name, req.Email != "", limit)
		return err
	})
	if err != nil {
		return user.APIKeyPage{}, ToStatusError(err)
	}
	return page, nil
}

// readValidKeys returns a page of unexpired API keys, sorted by owner and name. The page starts after the key that owner and afterName
// identify. If singleOwner is true, the page has only that owner's keys.
func (k *APIKeys) readValidKeys(ctx context.Context, db APIKeyTables, owner, afterName string, singleOwner bool, limit int) (user.APIKeyPage, error) {
	page, now, firstOwner := user.APIKeyPage{Items: []user.APIKey{}}, k.now(), owner
	for scanned := 0; scanned < maxKeysScanned; scanned += limit + 1 {
		keys, err := db.APIKeys.ListAfter(ctx, owner, afterName, limit+1)
		if err != nil {
			return page, err
		}
		for _, key := range keys {
			switch {
			case singleOwner && key.Owner != firstOwner:
				return page, nil
			case key.isExpired(now):
			case len(page.Items) == limit:
				page.NextCursor = contract.EncodeCursor(apiKeyListName, owner+"/"+afterName)
				return page, nil
			default:
				page.Items = append(page.Items, key.toPublicAPIKey())
			}
			owner, afterName = key.Owner, key.Name
		}
		if len(keys) <= limit {
			return page, nil
		}
	}
	page.NextCursor = contract.EncodeCursor(apiKeyListName, owner+"/"+afterName)
	return page, nil
}

// RevokeAPIKey removes a key and revokes it at the gateways. The error for an unknown ID does not quote the ID, because the caller may
// have passed the secret text by mistake.
func (k *APIKeys) RevokeAPIKey(ctx context.Context, req user.RevokeAPIKeyRequest) (user.APIKey, error) {
	var key APIKey
	err := k.store.Update(ctx, func(ctx context.Context, db APIKeyTables) (err error) {
		if key, err = db.APIKeys.ByID(ctx, req.ID); err != nil {
			return err
		}
		revocation := user.Revocation{User: key.Owner, Session: user.APIKeyPrefix + key.ID, Until: k.now().Add(keyRevocationTTL)}
		return errors.Join(db.APIKeys.Remove(ctx, key.ID), k.revocations.revoke(ctx, db.Revocations, revocation))
	})
	if errors.Is(err, ErrNotFound) {
		err = status.New(status.NotFound, "api_key_not_found", "there is no such API key").
			With(status.DetailHint, "holon apikey ls shows the ids of all keys")
	}
	if err != nil {
		return user.APIKey{}, err
	}
	return key.toPublicAPIKey(), nil
}

// Gone returns which of the requested API keys and accounts no longer exist. An expired key counts as gone, and so do a
// suspended account and its keys.
func (k *APIKeys) Gone(ctx context.Context, req user.GoneRequest) (reply user.GoneReply, err error) {
	if n := len(req.APIKeys) + len(req.Users); n > user.MaxGone {
		return reply, status.New(status.Invalid, "", "a request can have at most %d ids, not %d", user.MaxGone, n)
	}
	now := k.now()
	err = k.store.View(ctx, func(ctx context.Context, db APIKeyTables) error {
		reply = user.GoneReply{}
		for _, id := range req.APIKeys {
			switch key, err := db.APIKeys.ByID(ctx, id); {
			case errors.Is(err, ErrNotFound) || err == nil && (key.isExpired(now) || key.OwnerSuspended):
				reply.APIKeys = append(reply.APIKeys, id)
			case err != nil:
				return err
			}
		}
		for _, id := range req.Users {
			switch account, err := db.Accounts.ByID(ctx, id); {
			case errors.Is(err, ErrNotFound) || err == nil && account.Suspended:
				reply.Users = append(reply.Users, id)
			case err != nil:
				return err
			}
		}
		return nil
	})
	return reply, err
}

// validateScopes checks the form of a key's scopes. A misspelt scope would allow nothing, and the key would fail much later for no
// obvious reason. It does not check that a named module exists, because the module may be added later.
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

// isScopeName reports whether name is valid as the second part of an API key's scope, such as "order" in "module:order". A trailing
// wildcard * counts towards the length limit.
func isScopeName(name string) bool {
	if name == "" || len(name) > user.MaxScope {
		return false
	}
	return !strings.ContainsFunc(strings.TrimSuffix(name, "*"), func(char rune) bool {
		return (char < 'a' || char > 'z') && (char < '0' || char > '9') && !strings.ContainsRune("._-", char)
	})
}

// suggestScopeKind suggests a correction for a misspelt first part of an API key's scope. For example, it returns "module" for "mod".
// It returns "" if none of the valid kinds matches.
//
// Only the first two letters are compared. They are enough to distinguish the kinds, and most misspellings leave them intact.
func suggestScopeKind(kind string, kinds []string) string {
	for _, k := range kinds {
		if len(kind) >= 2 && strings.EqualFold(kind[:2], k[:2]) {
			return k
		}
	}
	return ""
}

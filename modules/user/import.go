package user

import (
	"context"
	"time"
)

// Importer creates the accounts that a team brings along from another system.
type Importer interface {
	// ImportAccounts creates the accounts that do not exist yet, in one transaction. It changes no existing account and sends no mail.
	// It publishes WasCreated for each new account. A bad account is reported in the reply, and does not stop the others.
	// Errors: Invalid for more than MaxImport accounts; StorageFull.
	//holon:idempotent callers=node
	ImportAccounts(ctx context.Context, r ImportRequest) (ImportReply, error)
}

// Merger imports accounts, and completes those of an earlier import. The command "holon user import" calls it.
type Merger interface {
	// MergeAccounts is like ImportAccounts, but also completes an imported account that nobody has used or changed, and publishes
	// WasUpdated for it. It refuses an account whose password or suspension it cannot store.
	//holon:idempotent callers=node
	MergeAccounts(ctx context.Context, r MergeRequest) (MergeReply, error)
}

// MergeRequest holds the accounts to create or complete.
type MergeRequest struct {
	ImportRequest
	// DropUnsupportedHashes imports an account without its password if the module cannot check the hash.
	DropUnsupportedHashes bool `json:"drop_unsupported_hashes,omitempty"`
}

// MergeReply adds counts of the created and existing accounts, as they are after the request.
type MergeReply struct {
	ImportReply
	// Completed counts the existing accounts that were changed, and WithNewID the created accounts that came without an ID.
	Completed       int `json:"completed"`
	WithNewID       int `json:"with_new_id"`
	WithoutPassword int `json:"without_password"`
	Suspended       int `json:"suspended"`
	Unverified      int `json:"unverified"`
}

// MaxImport limits the accounts in one ImportRequest.
const MaxImport = 500

// ImportRequest holds the accounts to create.
type ImportRequest struct {
	Accounts []ImportedAccount `json:"accounts"`
	// DryRun checks the accounts and returns the same reply, but stores nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// KnownIDs are IDs under which another module has data. Those that no account has are refused as deleted.
	KnownIDs []string `json:"known_ids,omitempty"`
}

// ImportedAccount is an account of another system. Only Email is required.
type ImportedAccount struct {
	// ID has up to 64 letters, digits, dashes and underscores. If it is empty, the account gets a new ID.
	ID    string `json:"id,omitempty"`
	Email string `json:"email"`
	// Name defaults to the part of Email before the @.
	Name string `json:"name,omitempty"`
	// PasswordHash is a bcrypt hash, or an Argon2id, Argon2i or PBKDF2 hash in the PHC string format. The module replaces it with its own
	// hash at the first sign-in. An account without a hash needs a password reset.
	PasswordHash  string `json:"password_hash,omitempty"`
	EmailVerified bool   `json:"email_verified,omitempty"`
	Suspended     bool   `json:"suspended,omitempty"`
	// Roles may have "admin" and the roles that the program declares, in any case. "user" and "authenticated" mean no role, unless they
	// are declared.
	Roles []string `json:"roles,omitempty"`
	// CreatedAt defaults to the time of the import.
	CreatedAt time.Time `json:"created_at,omitzero"`
}

// ImportReply reports what became of the accounts of an ImportRequest.
type ImportReply struct {
	// Created counts the new accounts, and Existing counts the accounts that were there already.
	Created  int `json:"created"`
	Existing int `json:"existing"`
	// Refused says why each of the other accounts was not created. Its key is the account's index in ImportRequest.Accounts.
	Refused map[int]string `json:"refused,omitempty"`
}

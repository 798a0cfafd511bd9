package trust

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Invitation describes what a join token permits.
type Invitation struct {
	// Modules lists the modules that a joining node may run. The node's certificate names all of them, except that it names the
	// gateway only if the node runs it.
	Modules []string `json:"modules"`
	// Operator lets the nodes that join with the token make administrative calls, such as draining a node.
	Operator bool      `json:"operator,omitempty"`
	Until    time.Time `json:"until"`
	// Uses is how many nodes may join with the token.
	Uses int `json:"uses"`
}

// invitationRecord is the content of the file that stores a join token's permissions. Earlier releases read only the embedded
// Invitation, so for them its expiry time alone decides whether the token is valid.
type invitationRecord struct {
	Invitation
	Created time.Time `json:"created,omitzero"`
	// Authority is the fingerprint of the CA that created the join token.
	Authority string `json:"authority,omitempty"`
	// Ended says why the join token was invalidated: it was revoked (TokenRevoked), or a node was removed from the cluster
	// (TokenRemoval). It is empty if neither has happened.
	Ended string `json:"ended,omitempty"`
}

// Invitations stores join tokens on disk. Each token has a folder, with a file for its permissions and one file for each node that has
// used it. Several processes may write to these folders at once.
type Invitations struct{ dir string }

// InvitationsIn returns the store of join tokens in the given folder, which need not exist yet.
func InvitationsIn(dir string) Invitations { return Invitations{dir} }

const (
	invitationFile = "invitation.json"
	// useFilePattern matches the files that record the uses of a token: 1.json, 2.json and so on.
	useFilePattern = "[0-9]*.json"
	// invitationRetention is how long an expired token is kept, so that an error can call it expired instead of unknown.
	invitationRetention = 30 * 24 * time.Hour
)

// Add stores what a join token permits. It also deletes tokens that expired more than 30 days ago.
func (s Invitations) Add(t Token, i Invitation, now time.Time) error {
	if err := s.deleteLongExpired(now); err != nil {
		return err
	}
	dir := filepath.Join(s.dir, t.ID())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	text, err := json.Marshal(invitationRecord{Invitation: i, Created: now.UTC(), Authority: hex.EncodeToString(t.pin)})
	if err != nil {
		return err
	}
	return writeExclusive(filepath.Join(dir, invitationFile), text)
}

func (s Invitations) deleteLongExpired(now time.Time) error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if i, err := s.read(e.Name()); err == nil && now.Sub(i.Until) > invitationRetention {
			if err := os.RemoveAll(filepath.Join(s.dir, e.Name())); err != nil {
				return err
			}
		}
	}
	return err
}

// InvalidateAll invalidates all unexpired join tokens. It is called when a node is removed from the cluster, because that node may
// have copies. It skips unreadable tokens, with which no node can join anyway.
func (s Invitations) InvalidateAll(now time.Time) error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if r, unread := s.read(e.Name()); unread == nil && r.Until.After(now) {
			err = errors.Join(err, s.invalidateToken(e.Name(), r, TokenRemoval, now))
		}
	}
	return err
}

// Revoke invalidates the join token with the given id. For an unknown id the error is fs.ErrNotExist.
func (s Invitations) Revoke(id string, now time.Time) error {
	if _, err := hex.DecodeString(id); err != nil {
		return fs.ErrNotExist
	}
	r, err := s.read(id)
	if err != nil {
		return err
	}
	return s.invalidateToken(id, r, TokenRevoked, now)
}

// invalidateToken marks a join token as invalid. It overwrites the token's file in place, so that the file keeps its owner. An
// interrupted write leaves the file unreadable, which also invalidates the token.
func (s Invitations) invalidateToken(id string, r invitationRecord, state string, now time.Time) error {
	if r.Ended = state; r.Until.After(now) {
		r.Until = now.UTC().Truncate(time.Second)
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(s.dir, id, invitationFile), os.O_TRUNC, text)
}

// read reads the stored permissions of a join token. Earlier releases did not store the creation time, so the file's modification time
// is used for their tokens.
func (s Invitations) read(id string) (r invitationRecord, err error) {
	path := filepath.Join(s.dir, id, invitationFile)
	r, err = readJSON[invitationRecord](path)
	if err == nil && r.Created.IsZero() {
		var file fs.FileInfo
		if file, err = os.Stat(path); err == nil {
			r.Created = file.ModTime().UTC()
		}
	}
	return r, err
}

// tokenUse records that a node has joined with a token. It includes the node's public key, so that a repeated request does not count
// as a second use.
type tokenUse struct {
	Node string    `json:"node"`
	Key  []byte    `json:"key"` // SHA-256 of the public key
	At   time.Time `json:"at"`
}

// Nodes returns the names of the nodes that have joined with the stored tokens. It skips unreadable files.
func (s Invitations) Nodes() (names []string) {
	paths, _ := fs.Glob(os.DirFS(s.dir), "*/"+useFilePattern) // The pattern is valid, so Glob cannot fail.
	for _, path := range paths {
		if u, err := readJSON[tokenUse](filepath.Join(s.dir, path)); err == nil {
			names = append(names, u.Node)
		}
	}
	return names
}

// redeem checks that a node may join with a token, and records the use. A repeated request with the same public key counts as one use.
func (s Invitations) redeem(a *Authority, tokenSecret []byte, subject Subject, key []byte, now time.Time) (Invitation, error) {
	id := tokenID(tokenSecret)
	t, err := s.tokenInfo(id, a, now)
	i := t.Invitation
	switch {
	case errors.Is(err, os.ErrNotExist):
		return i, errors.New("unknown token: it was made in the data dir of another node, or has ended more than 30 days ago")
	case err != nil:
		return i, fmt.Errorf("cannot read the token: %w", err)
	case t.State != TokenValid:
		return i, t.stateError()
	}
	if err := i.checkModules(subject); err != nil {
		return i, err
	}
	text, err := json.Marshal(tokenUse{Node: subject.Node, Key: key, At: now.UTC()})
	if err != nil {
		return i, err
	}
	var users []string
	for n := range i.Uses {
		path := filepath.Join(s.dir, id, strconv.Itoa(n+1)+".json")
		before, err := readJSON[tokenUse](path)
		if errors.Is(err, os.ErrNotExist) {
			if err := writeExclusive(path, text); !errors.Is(err, os.ErrExist) {
				return i, err
			}
			before, err = readJSON[tokenUse](path)
		}
		if err == nil && slices.Equal(before.Key, key) {
			return i, nil
		}
		users = append(users, before.Node)
	}
	return i, tokenUsedUpError(users)
}

func readJSON[T any](path string) (value T, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &value)
	}
	return value, err
}

// writeExclusive creates a file that must not exist yet. If several processes try at once, one succeeds and the others find the
// complete file. That happens when a node sends its join request to two nodes of the same data dir.
func writeExclusive(path string, text []byte) error {
	temp := filepath.Join(filepath.Dir(path), "new-"+rand.Text())
	defer func() { _ = os.Remove(temp) }() // A leftover temporary file is harmless.
	if err := writeFile(temp, os.O_CREATE|os.O_EXCL, text); err != nil {
		return err
	}
	if err := os.Link(temp, path); err == nil || errors.Is(err, os.ErrExist) {
		return err
	}
	return writeFile(path, os.O_CREATE|os.O_EXCL, text) // The file system does not support hard links.
}

func writeFile(path string, flags int, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// grantedModules returns the modules that a joining node's certificate permits it to run. runningModules lists the modules that the
// node runs now.
//
// The node gets all modules that its join token allows, because any of them may move there later. The exception is the gateway, which
// never moves and may sign calls for any user. It is granted only if the node runs it.
func (i Invitation) grantedModules(runningModules []string) []string {
	return slices.DeleteFunc(slices.Clone(i.Modules), func(m string) bool { return m == gatewayModule && !slices.Contains(runningModules, gatewayModule) })
}

// checkModules returns an error if the node runs a module that the invitation does not allow.
func (i Invitation) checkModules(subject Subject) error {
	for _, m := range subject.Modules {
		if !slices.Contains(i.Modules, m) {
			return fmt.Errorf(tokenErrorPrefix+"is for a node with %s, and node %s runs %s",
				strings.Join(i.Modules, ", "), subject.Node, strings.Join(subject.Modules, ", "))
		}
	}
	return nil
}

// The states of a join token.
const (
	TokenValid   = "valid"
	TokenUsedUp  = "used up"
	TokenExpired = "expired"
	TokenRevoked = "revoked"
	// TokenRemoval is the state of a join token that was invalidated because a node was removed from the cluster. The removed node may
	// have a copy of the token.
	TokenRemoval = "ended by removal"
	// TokenOrphaned is the state of a join token that was created by a CA which the cluster no longer has.
	TokenOrphaned = "authority gone"
)

// TokenInfo describes a stored join token. It does not contain the token's secret.
type TokenInfo struct {
	ID string `json:"id"`
	Invitation
	Created time.Time `json:"created"`
	State   string    `json:"state"`
	// Used is how many nodes have joined with the token.
	Used int `json:"used"`
}

// List returns the stored join tokens and their states, oldest first. a is the cluster's current CA. List skips unreadable tokens,
// with which no node can join.
func (s Invitations) List(a *Authority, now time.Time) ([]TokenInfo, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	all := []TokenInfo{}
	for _, e := range entries {
		t, err := s.tokenInfo(e.Name(), a, now)
		if err != nil {
			continue
		}
		uses, _ := fs.Glob(os.DirFS(filepath.Join(s.dir, t.ID)), useFilePattern) // The pattern is valid, so Glob cannot fail.
		if t.Used = len(uses); t.Used >= t.Uses && (t.State == TokenValid || t.State == TokenExpired) {
			t.State = TokenUsedUp
		}
		all = append(all, t)
	}
	slices.SortStableFunc(all, func(x, y TokenInfo) int { return x.Created.Compare(y.Created) })
	return all, nil
}

// tokenInfo reads a token and computes its state, without counting its uses.
func (s Invitations) tokenInfo(id string, a *Authority, now time.Time) (TokenInfo, error) {
	r, err := s.read(id)
	t := TokenInfo{ID: id, Invitation: r.Invitation, Created: r.Created, State: TokenValid}
	// Removing a node from the cluster invalidates all join tokens, but earlier releases did not record that in the token's file. For
	// their tokens, check whether a node was removed during the token's lifetime.
	removal := slices.IndexFunc(a.removals, func(x nodeRemoval) bool { return r.Authority == "" && r.Created.Before(x.at) && x.at.Before(r.Until) })
	switch {
	case r.Ended != "":
		t.State = r.Ended
	case removal >= 0:
		t.State, t.Until = TokenRemoval, a.removals[removal].at
	case now.After(r.Until):
		t.State = TokenExpired
	case r.Authority != "" && !a.hasFingerprint(r.Authority):
		t.State = TokenOrphaned
	}
	return t, err
}

// tokenErrorPrefix begins the message of every join refusal that is caused by an invalid token. RefusedError.Final recognizes such
// refusals by this text, so it must be the same in all releases.
const tokenErrorPrefix = "the token "

// stateError explains why a token that is not valid can no longer be used.
func (t TokenInfo) stateError() error {
	at := t.Until.UTC().Format(time.RFC3339)
	switch t.State {
	case TokenExpired:
		return fmt.Errorf(tokenErrorPrefix+"ended at %s: it has expired", at)
	case TokenRevoked:
		return fmt.Errorf(tokenErrorPrefix+"ended at %s: it was revoked", at)
	case TokenRemoval:
		return fmt.Errorf(tokenErrorPrefix+"ended at %s: holon cluster remove ends all tokens", at)
	}
	return errors.New(tokenErrorPrefix + "is of an authority that the cluster does not have any more")
}

// tokenUsedUpError returns the error for a join token that has reached its limit of uses. users names the nodes that have used it.
func tokenUsedUpError(users []string) error {
	const maxNames = 3
	if len(users) > maxNames {
		return fmt.Errorf(tokenErrorPrefix+"was used by %d nodes, and is used up; the last were %s", len(users), strings.Join(users[len(users)-maxNames:], ", "))
	}
	return fmt.Errorf(tokenErrorPrefix+"was used by %s, and is used up", strings.Join(users, ", "))
}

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

// Invitation is what a token is good for.
type Invitation struct {
	// Modules are those that a node may run with it. Its certificate names all of them, the gateway only if the node runs that.
	Modules []string `json:"modules"`
	// Operator has the nodes command others.
	Operator bool      `json:"operator,omitempty"`
	Until    time.Time `json:"until"`
	// Uses is how many nodes may join with it.
	Uses int `json:"uses"`
}

// invitationRecord is an invitation in its file. Earlier releases have only the Invitation, and go by its Until.
type invitationRecord struct {
	Invitation
	Created time.Time `json:"created,omitzero"`
	// Authority is the fingerprint of the one that the token names.
	Authority string `json:"authority,omitempty"`
	// Ended is the state of a token that a command has ended.
	Ended string `json:"ended,omitempty"`
}

// Invitations are the tokens of a cluster that were made in a data dir: a folder for each, with the invitation and a file for each
// node that has used it. Any process of the data dir may write there at any time.
type Invitations struct{ dir string }

// InvitationsIn returns those of a folder, which need not be there yet.
func InvitationsIn(dir string) Invitations { return Invitations{dir} }

const (
	invitationFile = "invitation.json"
	// useFilePattern matches the files of the nodes that have joined: 1.json and so on.
	useFilePattern = "[0-9]*.json"
	// invitationRetention is how long a token whose time is over is still known, to say so.
	invitationRetention = 30 * 24 * time.Hour
)

// Add keeps an invitation for a token, and forgets those that ended long ago.
func (s Invitations) Add(t Token, i Invitation, now time.Time) error {
	if err := s.deleteOld(now); err != nil {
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

func (s Invitations) deleteOld(now time.Time) error {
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

// End ends all tokens now. One that cannot be read lets nobody in as it is.
func (s Invitations) End(now time.Time) error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if r, unread := s.read(e.Name()); unread == nil && r.Until.After(now) {
			err = errors.Join(err, s.end(e.Name(), r, TokenRemoval, now))
		}
	}
	return err
}

// Revoke ends the token with an id now. For an unknown id the error is fs.ErrNotExist.
func (s Invitations) Revoke(id string, now time.Time) error {
	if _, err := hex.DecodeString(id); err != nil {
		return fs.ErrNotExist
	}
	r, err := s.read(id)
	if err != nil {
		return err
	}
	return s.end(id, r, TokenRevoked, now)
}

// end writes in place, so that the file keeps its owner. If that is cut short, the token cannot be read, which ends it too.
func (s Invitations) end(id string, r invitationRecord, state string, now time.Time) error {
	if r.Ended = state; r.Until.After(now) {
		r.Until = now.UTC().Truncate(time.Second)
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(s.dir, id, invitationFile), os.O_TRUNC, text)
}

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

// tokenUse is who has joined with a token. The same node may ask again when it has not heard the answer.
type tokenUse struct {
	Node string    `json:"node"`
	Key  []byte    `json:"key"` // SHA-256 of the public key
	At   time.Time `json:"at"`
}

// Nodes returns the names of the nodes that have joined with the tokens that are still kept. It leaves out what cannot be read.
func (s Invitations) Nodes() (names []string) {
	paths, _ := fs.Glob(os.DirFS(s.dir), "*/"+useFilePattern) // the pattern is good
	for _, path := range paths {
		if u, err := readJSON[tokenUse](filepath.Join(s.dir, path)); err == nil {
			names = append(names, u.Node)
		}
	}
	return names
}

// redeem has a node join by the secret of a token, for as many as the token is for.
func (s Invitations) redeem(a *Authority, tokenSecret []byte, subject Subject, key []byte, now time.Time) (Invitation, error) {
	id := tokenID(tokenSecret)
	t, err := s.info(id, a, now)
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
	return i, usedUpError(users)
}

func readJSON[T any](path string) (value T, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &value)
	}
	return value, err
}

// writeExclusive writes a file that must not be there yet: of several who try, one succeeds, and the others find it complete. A node may be
// asking two nodes of one data dir at once.
func writeExclusive(path string, text []byte) error {
	temp := filepath.Join(filepath.Dir(path), "new-"+rand.Text())
	defer func() { _ = os.Remove(temp) }() // nothing reads one that is left
	if err := writeFile(temp, os.O_CREATE|os.O_EXCL, text); err != nil {
		return err
	}
	if err := os.Link(temp, path); err == nil || errors.Is(err, os.ErrExist) {
		return err
	}
	return writeFile(path, os.O_CREATE|os.O_EXCL, text) // this disk has no links
}

func writeFile(path string, flags int, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// grantedModules returns the modules for the certificate of a node that runs some of them: all, because the others may move to it. The gateway
// never moves, and its name lets a node sign for any user, so only a node that runs it gets that.
func (i Invitation) grantedModules(runs []string) []string {
	return slices.DeleteFunc(slices.Clone(i.Modules), func(m string) bool { return m == gatewayModule && !slices.Contains(runs, gatewayModule) })
}

// checkModules reports why a node may not join with the invitation, if so.
func (i Invitation) checkModules(subject Subject) error {
	for _, m := range subject.Modules {
		if !slices.Contains(i.Modules, m) {
			return fmt.Errorf(tokenErrorPrefix+"is for a node with %s, and node %s runs %s",
				strings.Join(i.Modules, ", "), subject.Node, strings.Join(subject.Modules, ", "))
		}
	}
	return nil
}

// The states of a token.
const (
	TokenValid   = "valid"
	TokenUsedUp  = "used up"
	TokenExpired = "expired"
	TokenRevoked = "revoked"
	// TokenRemoval is the state of tokens that were valid when a node was removed: that node may know them.
	TokenRemoval = "ended by removal"
	// TokenOrphaned is the state of tokens of an authority that the cluster does not remember.
	TokenOrphaned = "authority gone"
)

// TokenInfo is what a data dir knows of a token. It has nothing that could be used in the token's place.
type TokenInfo struct {
	ID string `json:"id"`
	Invitation
	Created time.Time `json:"created"`
	State   string    `json:"state"`
	// Used is how many nodes have joined with it.
	Used int `json:"used"`
}

// List returns the tokens that are kept, the oldest first, with their state under an authority. It leaves out what cannot be read:
// such a token lets nobody in.
func (s Invitations) List(a *Authority, now time.Time) ([]TokenInfo, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	all := []TokenInfo{}
	for _, e := range entries {
		t, err := s.info(e.Name(), a, now)
		if err != nil {
			continue
		}
		uses, _ := fs.Glob(os.DirFS(filepath.Join(s.dir, t.ID)), useFilePattern) // the pattern is good
		if t.Used = len(uses); t.Used >= t.Uses && (t.State == TokenValid || t.State == TokenExpired) {
			t.State = TokenUsedUp
		}
		all = append(all, t)
	}
	slices.SortStableFunc(all, func(x, y TokenInfo) int { return x.Created.Compare(y.Created) })
	return all, nil
}

// info reads a token, but not its uses.
func (s Invitations) info(id string, a *Authority, now time.Time) (TokenInfo, error) {
	r, err := s.read(id)
	t := TokenInfo{ID: id, Invitation: r.Invitation, Created: r.Created, State: TokenValid}
	// Earlier releases counted on the new authority to end tokens at a removal.
	removal := slices.IndexFunc(a.removals, func(x removal) bool { return r.Authority == "" && r.Created.Before(x.at) && x.at.Before(r.Until) })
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

// tokenErrorPrefix begins every refusal by a node that knows the token.
const tokenErrorPrefix = "the token "

// stateError says why nobody can join with the token any more.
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

// usedUpError is the refusal of a token that these nodes have used.
func usedUpError(users []string) error {
	const maxNames = 3
	if len(users) > maxNames {
		return fmt.Errorf(tokenErrorPrefix+"was used by %d nodes, and is used up; the last were %s", len(users), strings.Join(users[len(users)-maxNames:], ", "))
	}
	return fmt.Errorf(tokenErrorPrefix+"was used by %s, and is used up", strings.Join(users, ", "))
}

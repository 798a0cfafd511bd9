package trust

import (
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
	// Modules are those that a node may run with it.
	Modules []string `json:"modules"`
	// Operator has the nodes command others.
	Operator bool      `json:"operator,omitempty"`
	Until    time.Time `json:"until"`
	// Uses is how many nodes may join with it.
	Uses int `json:"uses"`
}

// Invitations are the tokens of a cluster that were made in a data dir: a folder for each, with the invitation and a file for each
// node that has used it. Any process of the data dir may write there at any time.
type Invitations struct{ dir string }

// InvitationsIn returns those of a folder, which need not be there yet.
func InvitationsIn(dir string) Invitations { return Invitations{dir} }

const (
	invitationFile = "invitation.json"
	// invitationsKept is how long a token whose time is over is still known, to say so.
	invitationsKept = 30 * 24 * time.Hour
)

// Add keeps an invitation for a token, and forgets those that ended long ago.
func (s Invitations) Add(t Token, i Invitation, now time.Time) error {
	if err := s.forget(now); err != nil {
		return err
	}
	dir := filepath.Join(s.dir, t.ID())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	text, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return writeNew(filepath.Join(dir, invitationFile), text)
}

func (s Invitations) forget(now time.Time) error {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if i, err := s.read(e.Name()); err == nil && now.Sub(i.Until) > invitationsKept {
			err = os.RemoveAll(filepath.Join(s.dir, e.Name()))
			if err != nil {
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
		i, unread := s.read(e.Name())
		if unread != nil || !i.Until.After(now) {
			continue
		}
		i.Until = now
		text, failed := json.Marshal(i)
		if failed == nil { // in place, so that the file keeps its owner
			failed = os.WriteFile(filepath.Join(s.dir, e.Name(), invitationFile), text, 0o600)
		}
		err = errors.Join(err, failed)
	}
	return err
}

func (s Invitations) read(id string) (i Invitation, err error) {
	text, err := os.ReadFile(filepath.Join(s.dir, id, invitationFile))
	if err == nil {
		err = json.Unmarshal(text, &i)
	}
	return i, err
}

// use is who has joined with a token. The same node may ask again when it has not heard the answer.
type use struct {
	Node string    `json:"node"`
	Key  []byte    `json:"key"` // SHA-256 of the public key
	At   time.Time `json:"at"`
}

// Nodes returns the names of the nodes that have joined with the tokens that are still kept. It leaves out what cannot be read.
func (s Invitations) Nodes() (names []string) {
	paths, _ := fs.Glob(os.DirFS(s.dir), "*/[0-9]*.json") // the pattern is good
	for _, path := range paths {
		if u, err := readUse(filepath.Join(s.dir, path)); err == nil {
			names = append(names, u.Node)
		}
	}
	return names
}

// take has a node join by the secret of a token, for as many as the token is for.
func (s Invitations) take(secret []byte, who Subject, key []byte, now time.Time) (Invitation, error) {
	id := idOf(secret)
	i, err := s.read(id)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return i, errors.New("unknown token: was it made in the data dir of another node?")
	case err != nil:
		return i, fmt.Errorf("the token cannot be read: %w", err)
	case now.After(i.Until):
		return i, fmt.Errorf("the token ended at %s", i.Until.UTC().Format(time.RFC3339))
	}
	if err := i.admits(who); err != nil {
		return i, err
	}
	text, err := json.Marshal(use{Node: who.Node, Key: key, At: now.UTC()})
	if err != nil {
		return i, err
	}
	var users []string
	for n := range i.Uses {
		path := filepath.Join(s.dir, id, strconv.Itoa(n+1)+".json")
		err := writeNew(path, text)
		if !errors.Is(err, os.ErrExist) {
			return i, err
		}
		before, err := readUse(path)
		if err == nil && slices.Equal(before.Key, key) {
			return i, nil
		}
		users = append(users, before.Node)
	}
	return i, fmt.Errorf("the token was used by %s", strings.Join(users, ", "))
}

func readUse(path string) (u use, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &u)
	}
	return u, err
}

// writeNew writes a file that must not be there yet: of several who try, one succeeds.
func writeNew(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// admits reports why a node may not join with the invitation, if so.
func (i Invitation) admits(who Subject) error {
	for _, m := range who.Modules {
		if !slices.Contains(i.Modules, m) {
			return fmt.Errorf("the token is for a node with %s, and node %s runs %s",
				strings.Join(i.Modules, ", "), who.Node, strings.Join(who.Modules, ", "))
		}
	}
	return nil
}

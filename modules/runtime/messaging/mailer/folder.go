package mailer

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"
)

// maxFiles is how many mails a folder keeps.
const maxFiles = 100

// folder is the path of a folder that stands in for a mail server during development. Only the owner can read its files.
type folder string

// write stores a mail, and returns the file's path.
func (f folder) write(d draft, label string) (string, error) {
	// Quoted-printable would break a link for someone who reads the file in a terminal.
	msg := d.encode(gomail.NoEncoding)
	if bcc := msg.GetBccString(); len(bcc) > 0 { // a file has no envelope that could show them
		msg.SetGenHeader("Bcc", bcc...)
	}
	var text bytes.Buffer
	if _, err := msg.WriteTo(&text); err != nil {
		return "", fmt.Errorf("encode the mail: %w", err)
	}
	// The random part separates mails of the same microsecond.
	name := fmt.Sprintf("%s-%.6s-%s.eml", time.Now().UTC().Format("20060102-150405.000000"), rand.Text(), label)
	path := filepath.Join(string(f), name)
	if err := os.MkdirAll(string(f), 0o700); err != nil {
		return "", err
	}
	// Write under a temporary name, so that readers never see a partial file.
	if err := os.WriteFile(path+".new", text.Bytes(), 0o600); err != nil {
		return "", errors.Join(err, os.RemoveAll(path+".new"))
	}
	return path, os.Rename(path+".new", path)
}

func (f folder) removeOldestFiles() error {
	files, err := os.ReadDir(string(f))
	files = slices.DeleteFunc(files, func(e fs.DirEntry) bool { return !strings.HasSuffix(e.Name(), ".eml") })
	for _, old := range files[:max(len(files)-maxFiles, 0)] {
		err = errors.Join(err, os.RemoveAll(filepath.Join(string(f), old.Name())))
	}
	return err
}

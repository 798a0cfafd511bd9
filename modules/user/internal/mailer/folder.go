package mailer

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/mail"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"

	"holon/modules/user"
)

// maxFiles is how many mails a FolderSender keeps.
const maxFiles = 100

// FolderSender is a sender for development. It writes each mail into a file that only the file's owner can read.
type FolderSender struct {
	Dir  string
	From *mail.Address
	Log  *slog.Logger
}

// Send writes the file, logs its path, and removes the oldest files.
func (f *FolderSender) Send(ctx context.Context, m user.Mail) error {
	// Quoted-printable would break the link for someone who reads the file in a terminal.
	msg, err := buildMessage(f.From, m, gomail.NoEncoding)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if _, err := msg.WriteTo(&text); err != nil {
		return err
	}
	path := filepath.Join(f.Dir, time.Now().UTC().Format("20060102-150405.000000-")+string(m.Kind)+".eml")
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return err
	}
	// Write under a temporary name, so that readers never see a partial file.
	if err := os.WriteFile(path+".new", text.Bytes(), 0o600); err != nil {
		return errors.Join(err, os.RemoveAll(path+".new"))
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	f.Log.InfoContext(ctx, "mail written to a file and not sent, because user.mail.smtp is not set", "kind", m.Kind, "file", path)
	if err := f.removeOldestFiles(); err != nil {
		f.Log.WarnContext(ctx, "old mail files not removed", "err", err)
	}
	return nil
}

func (f *FolderSender) removeOldestFiles() error {
	files, err := os.ReadDir(f.Dir)
	files = slices.DeleteFunc(files, func(e fs.DirEntry) bool { return !strings.HasSuffix(e.Name(), ".eml") })
	for _, old := range files[:max(len(files)-maxFiles, 0)] {
		err = errors.Join(err, os.RemoveAll(filepath.Join(f.Dir, old.Name())))
	}
	return err
}

package portable

import (
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode/utf16"
)

// InUTF8 returns migrations without the byte order mark that editors on Windows write, and in UTF-8 where that mark says UTF-16.
func InUTF8(migrations fs.FS) fs.FS {
	return rewritten{migrations, func(text string) (string, error) {
		var order binary.ByteOrder
		switch {
		case strings.HasPrefix(text, "\xff\xfe"):
			order = binary.LittleEndian
		case strings.HasPrefix(text, "\xfe\xff"):
			order = binary.BigEndian
		default:
			return strings.TrimPrefix(text, "\uFEFF"), nil
		}
		units := make([]uint16, len(text)/2)
		_, err := binary.Decode([]byte(text), order, units)
		return string(utf16.Decode(units[1:])), err
	}}
}

// rewritten changes the text of each file when it is opened.
type rewritten struct {
	fs.FS
	rewrite func(text string) (string, error)
}

func (r rewritten) Open(name string) (fs.File, error) {
	f, err := r.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return f, nil
	}
	var text string
	was, err := io.ReadAll(f)
	if err == nil {
		text, err = r.rewrite(string(was))
	}
	if err != nil {
		_ = f.Close() // err says more
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return rewrittenFile{f, strings.NewReader(text)}, nil
}

// Stat does not rewrite: goose passes over a file whose Stat fails.
func (r rewritten) Stat(name string) (fs.FileInfo, error) { return fs.Stat(r.FS, name) }

func (r rewritten) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(r.FS, name) }

type rewrittenFile struct {
	fs.File
	text io.Reader
}

func (f rewrittenFile) Read(p []byte) (int, error) { return f.text.Read(p) }

package continuous

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"holon/cmd/internal/terminal"
	"holon/modules/runtime/db/disk"
)

const (
	// maxBufferMemory limits how many bytes of a module's changes wait in memory for their upload. The rest goes to a temporary file.
	maxBufferMemory = 4 << 20
	// bufferFreeSpaceMargin is the disk space that an upload buffer leaves free, in addition to the setting data.min_free. So buffering
	// never causes a module to refuse writes.
	bufferFreeSpaceMargin = 32 << 20
)

var errNoSpace = errors.New("the data dir has too little free space for the pages that wait to be uploaded")

// uploadBuffer holds one backup file until it is uploaded, in memory and if necessary on disk. It is reused for the next file.
type uploadBuffer struct {
	dataDir string
	minFree int64

	buf []byte
	// file holds the start of the content, and is nil while everything fits into buf. It is unlinked, so it disappears when the
	// process ends.
	file     *os.File
	fileSize int64
}

func (b *uploadBuffer) Write(p []byte) (int, error) {
	if len(b.buf)+len(p) > maxBufferMemory {
		if err := b.flush(); err != nil {
			return 0, err
		}
	}
	b.buf = append(b.buf, p...)
	return len(p), nil
}

// flush moves the content of buf to the temporary file.
func (b *uploadBuffer) flush() (err error) {
	if err := b.checkFreeSpace(int64(len(b.buf))); err != nil {
		return err
	}
	if b.file == nil {
		// The name prefix is that of SQLite's temporary files. So if the node crashes before it unlinks the file, the next start
		// removes the file.
		if b.file, err = os.CreateTemp(filepath.Join(b.dataDir, "tmp"), "etilqs_backup"); err != nil {
			return err
		}
		if err := os.Remove(b.file.Name()); err != nil {
			return err
		}
	}
	n, err := b.file.Write(b.buf)
	b.buf, b.fileSize = b.buf[:0], b.fileSize+int64(n)
	return err
}

// checkFreeSpace returns errNoSpace if writing extraBytes would leave too little free space in the data dir.
func (b *uploadBuffer) checkFreeSpace(extraBytes int64) error {
	free, err := disk.Free(b.dataDir)
	if err == nil && free-extraBytes < b.minFree+bufferFreeSpaceMargin {
		return fmt.Errorf("%w (%s free, data.min_free is %s): a full copy needs up to the size of the data, so free space in %s",
			errNoSpace, terminal.FormatBytes(free), terminal.FormatBytes(b.minFree), b.dataDir)
	}
	return err
}

// failIfUsingNearlyFullDisk returns errNoSpace if the buffer occupies disk space while the disk is nearly full.
func (b *uploadBuffer) failIfUsingNearlyFullDisk() error {
	if b.file == nil {
		return nil
	}
	return b.checkFreeSpace(0)
}

func (b *uploadBuffer) reader() io.Reader {
	if b.file == nil {
		return bytes.NewReader(b.buf)
	}
	return io.MultiReader(io.NewSectionReader(b.file, 0, b.fileSize), bytes.NewReader(b.buf))
}

func (b *uploadBuffer) reset() {
	if b.file != nil {
		_ = b.file.Close() // the content is no longer needed
	}
	b.buf, b.file, b.fileSize = b.buf[:0], nil, 0
}

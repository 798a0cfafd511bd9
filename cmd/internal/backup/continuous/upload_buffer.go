package continuous

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"holon/cmd/internal/terminal"
	"holon/modules/storage"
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

func (s *uploadBuffer) Write(p []byte) (int, error) {
	if len(s.buf)+len(p) > maxBufferMemory {
		if err := s.flush(); err != nil {
			return 0, err
		}
	}
	s.buf = append(s.buf, p...)
	return len(p), nil
}

// flush moves the content of buf to the temporary file.
func (s *uploadBuffer) flush() (err error) {
	if err := s.checkFreeSpace(int64(len(s.buf))); err != nil {
		return err
	}
	if s.file == nil {
		// If the node crashes before the file is unlinked, the next start removes it because of this name prefix.
		if s.file, err = os.CreateTemp(filepath.Join(s.dataDir, "tmp"), "etilqs_backup"); err != nil {
			return err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return err
		}
	}
	n, err := s.file.Write(s.buf)
	s.buf, s.fileSize = s.buf[:0], s.fileSize+int64(n)
	return err
}

// checkFreeSpace returns errNoSpace if writing extraBytes would leave too little free space in the data dir.
func (s *uploadBuffer) checkFreeSpace(extraBytes int64) error {
	free, err := storage.Free(s.dataDir)
	if err == nil && free-extraBytes < s.minFree+bufferFreeSpaceMargin {
		return fmt.Errorf("%w (%s free, data.min_free is %s): a full copy needs up to the size of the data, so free space in %s",
			errNoSpace, terminal.FormatBytes(free), terminal.FormatBytes(s.minFree), s.dataDir)
	}
	return err
}

// checkDiskUse returns errNoSpace if the buffer occupies disk space while the disk is nearly full.
func (s *uploadBuffer) checkDiskUse() error {
	if s.file == nil {
		return nil
	}
	return s.checkFreeSpace(0)
}

func (s *uploadBuffer) reader() io.Reader {
	if s.file == nil {
		return bytes.NewReader(s.buf)
	}
	return io.MultiReader(io.NewSectionReader(s.file, 0, s.fileSize), bytes.NewReader(s.buf))
}

func (s *uploadBuffer) reset() {
	if s.file != nil {
		_ = s.file.Close() // the content is no longer needed
	}
	s.buf, s.file, s.fileSize = s.buf[:0], nil, 0
}

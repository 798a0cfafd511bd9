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
	// maxSpoolMemory is how many bytes of one module's round stay in memory. A larger round goes to the disk.
	maxSpoolMemory = 4 << 20
	// spoolFreeSpaceMargin is how many bytes a spool leaves free beyond data.min_free, so that it never makes a module refuse writes.
	spoolFreeSpaceMargin = 32 << 20
)

var errNoSpace = errors.New("the data dir has too little free space for the pages that wait to be uploaded")

// spool holds one LTX file until it is uploaded. Its buffer serves every round.
type spool struct {
	dataDir string
	minFree int64

	buf []byte
	// file has no name, so it goes with the process. It is nil while buf has everything.
	file     *os.File
	fileSize int64
}

func (s *spool) Write(p []byte) (int, error) {
	if len(s.buf)+len(p) > maxSpoolMemory {
		if err := s.flush(); err != nil {
			return 0, err
		}
	}
	s.buf = append(s.buf, p...)
	return len(p), nil
}

func (s *spool) flush() (err error) {
	if err := s.checkFreeSpace(int64(len(s.buf))); err != nil {
		return err
	}
	if s.file == nil {
		// Under this name the next start removes a file that a crash has caught before it lost its name.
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

// checkFreeSpace fails with errNoSpace unless the disk can spare so many more bytes.
func (s *spool) checkFreeSpace(extraBytes int64) error {
	free, err := storage.Free(s.dataDir)
	if err == nil && free-extraBytes < s.minFree+spoolFreeSpaceMargin {
		return fmt.Errorf("%w (%s free, data.min_free is %s): a full copy needs up to the size of the data, so free space in %s",
			errNoSpace, terminal.FormatBytes(free), terminal.FormatBytes(s.minFree), s.dataDir)
	}
	return err
}

// checkDiskUse fails with errNoSpace if the spool takes space that the modules are about to need.
func (s *spool) checkDiskUse() error {
	if s.file == nil {
		return nil
	}
	return s.checkFreeSpace(0)
}

func (s *spool) reader() io.Reader {
	if s.file == nil {
		return bytes.NewReader(s.buf)
	}
	return io.MultiReader(io.NewSectionReader(s.file, 0, s.fileSize), bytes.NewReader(s.buf))
}

func (s *spool) reset() {
	if s.file != nil {
		_ = s.file.Close() // its content is not needed any more
	}
	s.buf, s.file, s.fileSize = s.buf[:0], nil, 0
}

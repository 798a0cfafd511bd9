package wal

import (
	"encoding/binary"
	"errors"
	"io"
)

// A journal consists of a header and frames, and each frame of a header and one page. See
// https://sqlite.org/fileformat2.html#the_write_ahead_log.
const (
	journalHeaderSize = 32
	frameHeaderSize   = 24
	// framesPerRead is how many frames (pages in the write-ahead log) one system call reads. Most commits have fewer.
	framesPerRead = 16
)

// Reader reads the commits in a journal, and keeps its position between calls. A copy of a Reader can read ahead without moving the
// original.
type Reader struct {
	journal  io.ReaderAt
	pageSize int
	// salt is the value from the journal's header, which changes whenever the journal restarts. It is 0 for an empty journal.
	salt uint64
	// end is the offset after the last commit that was read, and endSum is the checksum at that offset.
	end    int64
	endSum frameChecksum
	// begin is the offset at which the last commit that was read begins, and beginSum is the checksum at that offset.
	begin    int64
	beginSum frameChecksum
	// commitFailed is set once any commit has failed. SQLite may overwrite a failed commit in the log, so from then on Read always
	// reads the last commit again.
	commitFailed bool

	buffer      []byte
	pageNumbers []uint32
}

// NewReader returns a Reader at the beginning of journal.
func NewReader(journal io.ReaderAt, pageSize int) Reader {
	return Reader{journal: journal, pageSize: pageSize, buffer: make([]byte, framesPerRead*(frameHeaderSize+pageSize))}
}

// Read reads the commits that were added to the write-ahead log since the last call. For each, it calls the callback with the numbers
// of the written pages and the file's new size in pages. restarted reports whether SQLite has begun to overwrite the log from its
// start.
//
// Read verifies the checksums to find the end of the valid commits. A transaction that was rolled back leaves frames that otherwise
// look valid.
func (r *Reader) Read(onCommit func(numbers []uint32, pages uint32)) (restarted bool, err error) {
	var header [journalHeaderSize]byte
	if _, err := r.readAt(header[:], 0); err != nil {
		return false, err
	}
	salt := binary.BigEndian.Uint64(header[16:])
	restarted = salt != r.salt
	if same, err := r.lastFrameUnchanged(); err != nil {
		return false, err
	} else if restarted || !same {
		r.salt, r.end, r.endSum = salt, journalHeaderSize, decodeChecksum(header[24:])
		r.begin, r.beginSum = r.end, r.endSum
	}
	return restarted, r.readFrames(header[3]&1 == 1, onCommit)
}

// TransactionEnded tells the Reader whether a commit has failed. It must be called after each transaction, before Read.
//
// Once a commit has failed, Read always reports the last commit again. The reason is that a commit whose sync has failed looks
// complete in the log. A shorter commit may then overwrite it but leave its last frame in place, and lastFrameUnchanged cannot detect
// that.
func (r *Reader) TransactionEnded(failed bool) {
	if r.commitFailed {
		r.end, r.endSum = r.begin, r.beginSum
	}
	r.commitFailed = r.commitFailed || failed
}

// lastFrameUnchanged reports whether the last frame that was read is still in the journal. SQLite overwrites the frames of a failed
// commit.
func (r *Reader) lastFrameUnchanged() (bool, error) {
	if r.end <= journalHeaderSize {
		return false, nil
	}
	var last [frameHeaderSize]byte
	_, err := r.readAt(last[:], r.end-int64(frameHeaderSize+r.pageSize))
	return decodeChecksum(last[16:]) == r.endSum, err
}

func (r *Reader) readFrames(bigEndian bool, onCommit func([]uint32, uint32)) error {
	size, at, sum := frameHeaderSize+r.pageSize, r.end, r.endSum
	r.pageNumbers = r.pageNumbers[:0]
	// Read only a single frame of the log at first, because often nothing new has been written.
	for buffer := r.buffer[:size]; ; buffer = r.buffer {
		n, err := r.readAt(buffer, at)
		if err != nil {
			return err
		}
		for remaining := buffer[:n]; len(remaining) >= size; remaining = remaining[size:] {
			if binary.BigEndian.Uint64(remaining[8:]) != r.salt {
				return nil
			}
			if sum = sum.add(remaining[:8], bigEndian).add(remaining[frameHeaderSize:size], bigEndian); sum != decodeChecksum(remaining[16:]) {
				return nil
			}
			at, r.pageNumbers = at+int64(size), append(r.pageNumbers, binary.BigEndian.Uint32(remaining))
			if pages := binary.BigEndian.Uint32(remaining[4:]); pages != 0 {
				onCommit(r.pageNumbers, pages)
				r.begin, r.beginSum = r.end, r.endSum
				r.end, r.endSum, r.pageNumbers = at, sum, r.pageNumbers[:0]
			}
		}
		if n < len(buffer) {
			return nil
		}
	}
}

// readAt is ReadAt on the journal, but does not treat the end of the file as an error.
func (r *Reader) readAt(into []byte, at int64) (int, error) {
	n, err := r.journal.ReadAt(into, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// frameChecksum is the running checksum over a frame and everything before it.
type frameChecksum [2]uint32

func decodeChecksum(b []byte) frameChecksum {
	return frameChecksum{binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])}
}

func (s frameChecksum) add(b []byte, bigEndian bool) frameChecksum {
	x, y := s[0], s[1]
	for ; !bigEndian && len(b) >= 32; b = b[32:] { // unrolled, because it runs for every commit: three times as fast as the loop below
		x += binary.LittleEndian.Uint32(b) + y
		y += binary.LittleEndian.Uint32(b[4:]) + x
		x += binary.LittleEndian.Uint32(b[8:]) + y
		y += binary.LittleEndian.Uint32(b[12:]) + x
		x += binary.LittleEndian.Uint32(b[16:]) + y
		y += binary.LittleEndian.Uint32(b[20:]) + x
		x += binary.LittleEndian.Uint32(b[24:]) + y
		y += binary.LittleEndian.Uint32(b[28:]) + x
	}
	for ; len(b) >= 8; b = b[8:] {
		first, second := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
		if bigEndian {
			first, second = binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])
		}
		x += first + y
		y += second + x
	}
	return frameChecksum{x, y}
}

package wal

import (
	"encoding/binary"
	"errors"
	"io"
)

// The format of SQLite's journal: a header, and then frames, each a header and a page. https://sqlite.org/fileformat2.html#the_write_ahead_log
const (
	journalHeaderSize = 32
	frameHeaderSize   = 24
	// framesPerRead is how many frames one read takes. Most commits have fewer.
	framesPerRead = 16
)

// Reader reads the commits in a journal, and remembers how far it has come. It is a value, so a copy can look ahead.
type Reader struct {
	journal  io.ReaderAt
	pageSize int
	// salt changes whenever the journal starts over. It is 0 for an empty one.
	salt uint64
	// end is the offset behind the last commit that was read, and sum the checksum there.
	end    int64
	endSum frameSum
	// begin and beginSum are the same before that commit.
	begin    int64
	beginSum frameSum
	// commitFailed says that a commit has failed.
	commitFailed bool

	buffer      []byte
	pageNumbers []uint32
}

func NewReader(journal io.ReaderAt, pageSize int) Reader {
	return Reader{journal: journal, pageSize: pageSize, buffer: make([]byte, framesPerRead*(frameHeaderSize+pageSize))}
}

// Read calls commit for each commit since the last call, with the pages that it wrote and the size of the file after it, in pages. It
// reports whether the journal has started over.
//
// The checksums say where the commits end. A transaction that was undone leaves frames behind that look right without them.
func (r *Reader) Read(commit func(numbers []uint32, pages uint32)) (restarted bool, err error) {
	var header [journalHeaderSize]byte
	if _, err := r.readAt(header[:], 0); err != nil {
		return false, err
	}
	salt := binary.BigEndian.Uint64(header[16:])
	restarted = salt != r.salt
	if same, err := r.lastFrameUnchanged(); err != nil {
		return false, err
	} else if restarted || !same {
		r.salt, r.end, r.endSum = salt, journalHeaderSize, decodeSum(header[24:])
		r.begin, r.beginSum = r.end, r.endSum
	}
	return restarted, r.readFrames(header[3]&1 == 1, commit)
}

// TransactionEnded is called after each transaction of the writer, before read. A commit whose sync has failed looks whole in the journal, and a
// shorter one may replace it and leave its last frame in place. So after a failure, read tells the last commit again.
func (r *Reader) TransactionEnded(failed bool) {
	if r.commitFailed {
		r.end, r.endSum = r.begin, r.beginSum
	}
	r.commitFailed = r.commitFailed || failed
}

// lastFrameUnchanged reports whether the last frame that was read is still there. The frames of a commit that failed are written over.
func (r *Reader) lastFrameUnchanged() (bool, error) {
	if r.end <= journalHeaderSize {
		return false, nil
	}
	var last [frameHeaderSize]byte
	_, err := r.readAt(last[:], r.end-int64(frameHeaderSize+r.pageSize))
	return decodeSum(last[16:]) == r.endSum, err
}

func (r *Reader) readFrames(bigEndian bool, commit func([]uint32, uint32)) error {
	size, at, sum := frameHeaderSize+r.pageSize, r.end, r.endSum
	r.pageNumbers = r.pageNumbers[:0]
	// One frame first: often there is none.
	for buffer := r.buffer[:size]; ; buffer = r.buffer {
		n, err := r.readAt(buffer, at)
		if err != nil {
			return err
		}
		for remaining := buffer[:n]; len(remaining) >= size; remaining = remaining[size:] {
			if binary.BigEndian.Uint64(remaining[8:]) != r.salt {
				return nil
			}
			if sum = sum.add(remaining[:8], bigEndian).add(remaining[frameHeaderSize:size], bigEndian); sum != decodeSum(remaining[16:]) {
				return nil
			}
			at, r.pageNumbers = at+int64(size), append(r.pageNumbers, binary.BigEndian.Uint32(remaining))
			if pages := binary.BigEndian.Uint32(remaining[4:]); pages != 0 {
				commit(r.pageNumbers, pages)
				r.begin, r.beginSum = r.end, r.endSum
				r.end, r.endSum, r.pageNumbers = at, sum, r.pageNumbers[:0]
			}
		}
		if n < len(buffer) {
			return nil
		}
	}
}

// readAt takes the end of the journal for no error.
func (r *Reader) readAt(into []byte, at int64) (int, error) {
	n, err := r.journal.ReadAt(into, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// frameSum is the checksum of a frame and all before it.
type frameSum [2]uint32

func decodeSum(b []byte) frameSum {
	return frameSum{binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])}
}

func (s frameSum) add(b []byte, bigEndian bool) frameSum {
	x, y := s[0], s[1]
	for ; !bigEndian && len(b) >= 32; b = b[32:] { // each commit pays for this loop, which is three times as fast as the next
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
	return frameSum{x, y}
}

package wal

import (
	"encoding/binary"
	"errors"
	"io"
)

// The format of SQLite's journal: a header, and then frames, each a header and a page. https://sqlite.org/fileformat2.html#the_write_ahead_log
const (
	journalHeader = 32
	frameHeader   = 24
	// framesAtOnce is how many frames one read takes. Most commits have fewer.
	framesAtOnce = 16
)

// Reader reads the commits in a journal, and remembers how far it has come. It is a value, so a copy can look ahead.
type Reader struct {
	journal  io.ReaderAt
	pageSize int
	// salt changes whenever the journal starts over. It is 0 for an empty one.
	salt uint64
	// end is the offset behind the last commit that was read, and sum the checksum there.
	end int64
	sum frameSum
	// begin and beginSum are the same before that commit.
	begin    int64
	beginSum frameSum
	// doubtful says that a commit has failed.
	doubtful bool

	buffer  []byte
	numbers []uint32
}

func NewReader(journal io.ReaderAt, pageSize int) Reader {
	return Reader{journal: journal, pageSize: pageSize, buffer: make([]byte, framesAtOnce*(frameHeader+pageSize))}
}

// Read calls commit for each commit since the last call, with the pages that it wrote and the size of the file after it, in pages. It
// reports whether the journal has started over.
//
// The checksums say where the commits end. A transaction that was undone leaves frames behind that look right without them.
func (f *Reader) Read(commit func(numbers []uint32, pages uint32)) (startedOver bool, err error) {
	var header [journalHeader]byte
	if _, err := f.readAt(header[:], 0); err != nil {
		return false, err
	}
	salt := binary.BigEndian.Uint64(header[16:])
	startedOver = salt != f.salt
	if same, err := f.endsAsBefore(); err != nil {
		return false, err
	} else if startedOver || !same {
		f.salt, f.end, f.sum = salt, journalHeader, sumAt(header[24:])
		f.begin, f.beginSum = f.end, f.sum
	}
	return startedOver, f.readFrames(header[3]&1 == 1, commit)
}

// TransactionEnded is called after each transaction of the writer, before read. A commit whose sync has failed looks whole in the journal, and a
// shorter one may replace it and leave its last frame in place. So after a failure, read tells the last commit again.
func (f *Reader) TransactionEnded(failed bool) {
	if f.doubtful {
		f.end, f.sum = f.begin, f.beginSum
	}
	f.doubtful = f.doubtful || failed
}

// endsAsBefore reports whether the last frame that was read is still there. The frames of a commit that failed are written over.
func (f *Reader) endsAsBefore() (bool, error) {
	if f.end <= journalHeader {
		return false, nil
	}
	var last [frameHeader]byte
	_, err := f.readAt(last[:], f.end-int64(frameHeader+f.pageSize))
	return sumAt(last[16:]) == f.sum, err
}

func (f *Reader) readFrames(bigEndian bool, commit func([]uint32, uint32)) error {
	size, at, sum := frameHeader+f.pageSize, f.end, f.sum
	f.numbers = f.numbers[:0]
	// One frame first: often there is none.
	for buffer := f.buffer[:size]; ; buffer = f.buffer {
		n, err := f.readAt(buffer, at)
		if err != nil {
			return err
		}
		for rest := buffer[:n]; len(rest) >= size; rest = rest[size:] {
			if binary.BigEndian.Uint64(rest[8:]) != f.salt {
				return nil
			}
			if sum = sum.add(rest[:8], bigEndian).add(rest[frameHeader:size], bigEndian); sum != sumAt(rest[16:]) {
				return nil
			}
			at, f.numbers = at+int64(size), append(f.numbers, binary.BigEndian.Uint32(rest))
			if pages := binary.BigEndian.Uint32(rest[4:]); pages != 0 {
				commit(f.numbers, pages)
				f.begin, f.beginSum = f.end, f.sum
				f.end, f.sum, f.numbers = at, sum, f.numbers[:0]
			}
		}
		if n < len(buffer) {
			return nil
		}
	}
}

// readAt takes the end of the journal for no error.
func (f *Reader) readAt(into []byte, at int64) (int, error) {
	n, err := f.journal.ReadAt(into, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// frameSum is the checksum of a frame and all before it.
type frameSum [2]uint32

func sumAt(b []byte) frameSum {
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

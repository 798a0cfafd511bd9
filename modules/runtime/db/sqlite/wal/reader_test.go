package wal

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const smallPage = 16

// journalOfPages makes a journal with a commit for each page number.
func journalOfPages(numbers ...uint32) []byte {
	return journalOfCommits(slices.Collect(slices.Chunk(numbers, 1))...)
}

func journalOfCommits(commits ...[]uint32) []byte {
	journal, sum := make([]byte, journalHeaderSize), frameChecksum{}
	journal[16] = 1 // the salt
	for _, numbers := range commits {
		for i, n := range numbers {
			frame := make([]byte, frameHeaderSize+smallPage)
			binary.BigEndian.PutUint32(frame, n)
			if i == len(numbers)-1 {
				binary.BigEndian.PutUint32(frame[4:], 100)
			}
			copy(frame[8:], journal[16:24])
			sum = sum.add(frame[:8], false).add(frame[frameHeaderSize:], false)
			binary.BigEndian.PutUint32(frame[16:], sum[0])
			binary.BigEndian.PutUint32(frame[20:], sum[1])
			journal = append(journal, frame...)
		}
	}
	return journal
}

func readPageNumbers(t *testing.T, f *Reader) (all []uint32) {
	t.Helper()
	_, err := f.Read(func(numbers []uint32, _ uint32) { all = append(all, numbers...) })
	require.NoError(t, err)
	return all
}

func TestFramesOfAFailedCommitAreWrittenOver(t *testing.T) {
	t.Parallel()
	journal := bytes.NewReader(journalOfPages(1, 2))
	f := NewReader(journal, smallPage)
	require.Equal(t, []uint32{1, 2}, readPageNumbers(t, &f))
	journal.Reset(journalOfPages(1, 3, 4))
	require.Subset(t, readPageNumbers(t, &f), []uint32{3, 4})
}

func TestShorterCommitReplacesAFailedOne(t *testing.T) {
	t.Parallel()
	failed := journalOfCommits([]uint32{1}, []uint32{2, 3, 4})
	journal := bytes.NewReader(failed)
	f := NewReader(journal, smallPage)
	f.TransactionEnded(true)
	require.Equal(t, []uint32{1, 2, 3, 4}, readPageNumbers(t, &f))
	require.Empty(t, readPageNumbers(t, &f))
	copy(failed, journalOfCommits([]uint32{1}, []uint32{2, 5}))
	f.TransactionEnded(false)
	require.Equal(t, []uint32{2, 5}, readPageNumbers(t, &f))
}

func FuzzFrames(f *testing.F) {
	f.Add(journalOfPages(1, 2, 3))
	f.Fuzz(func(t *testing.T, journal []byte) {
		frames := NewReader(bytes.NewReader(journal), smallPage)
		require.LessOrEqual(t, len(readPageNumbers(t, &frames)), len(journal)/(frameHeaderSize+smallPage))
		require.Empty(t, readPageNumbers(t, &frames), "each commit is told once")
	})
}

package wal

import (
	"math/bits"
	"sync"
	"time"
)

// PageSet has the numbers of the pages that a follower has still to read: one bit for each page of the file.
type PageSet struct {
	mu     sync.Mutex
	bitmap []uint64
	count  int
	// pages is the size of the file, and next the page at which a partial take goes on.
	pages, next uint32
	// since is the time of the oldest change in the set that matters.
	since time.Time
	// taken are the pages that are being read, and takenSince their oldest change. They return unless the read succeeds.
	taken      []uint32
	takenSince time.Time
}

// Init makes it the empty set of a file with so many pages.
func (s *PageSet) Init(pages uint32) { s.pages, s.bitmap = pages, make([]uint64, pages/64+1) }

// add notes a commit that has left the file with so many pages.
func (s *PageSet) add(numbers []uint32, pages uint32, countsAsChange bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resize(pages)
	for _, n := range numbers {
		s.set(n)
	}
	if countsAsChange {
		s.recordChangeTime()
	}
}

func (s *PageSet) recordChangeTime() {
	if s.since.IsZero() {
		s.since = time.Now()
	}
}

func (s *PageSet) AddAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range s.pages {
		s.set(n + 1)
	}
	s.recordChangeTime()
}

// resize counts new pages as changed: a free page is added to the file without being written.
func (s *PageSet) resize(pages uint32) {
	for n := s.pages; n > pages; n-- {
		s.clear(n)
	}
	before := s.pages
	s.pages = pages
	s.bitmap = append(s.bitmap, make([]uint64, max(int(pages/64)+1-len(s.bitmap), 0))...)
	for n := before; n < pages; n++ {
		s.set(n + 1)
	}
}

func (s *PageSet) set(n uint32) {
	if n == 0 || n > s.pages || s.bitmap[n/64]&(1<<(n%64)) != 0 {
		return
	}
	s.bitmap[n/64] |= 1 << (n % 64)
	s.count++
}

func (s *PageSet) clear(n uint32) {
	if s.bitmap[n/64]&(1<<(n%64)) != 0 {
		s.bitmap[n/64] &^= 1 << (n % 64)
		s.count--
	}
}

// nextFrom returns the first page of the set from n on, 0 for none.
func (s *PageSet) nextFrom(n uint32) uint32 {
	for ; int(n/64) < len(s.bitmap); n = (n/64 + 1) * 64 {
		if bitsFromN := s.bitmap[n/64] >> (n % 64); bitsFromN != 0 {
			return n + uint32(bits.TrailingZeros64(bitsFromN))
		}
	}
	return 0
}

// Take removes pages of a file of that size from the set, until finish. With a limit it goes round the file, so that pages that change
// all the time do not keep the others from their turn. It returns them in ascending order, and how many are left.
func (s *PageSet) Take(pages uint32, limit int) (numbers []uint32, since time.Time, left int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resize(pages)
	if limit <= 0 || s.count <= limit || s.nextFrom(s.next) == 0 {
		s.next = 0
	}
	s.taken, s.takenSince = nil, s.since
	for n := s.nextFrom(s.next); n != 0 && (limit <= 0 || len(s.taken) < limit); n = s.nextFrom(n) {
		s.clear(n)
		s.taken, s.next = append(s.taken, n), n+1
	}
	if s.count == 0 {
		s.since = time.Time{}
	}
	return s.taken, s.takenSince, s.count
}

// Finish ends a take.
func (s *PageSet) Finish(succeeded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !succeeded && len(s.taken) > 0 {
		s.since = s.oldestChange()
		for _, n := range s.taken {
			s.set(n)
		}
	}
	s.taken, s.takenSince = nil, time.Time{}
}

func (s *PageSet) Pending() (count int, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count + len(s.taken), s.oldestChange()
}

// oldestChange includes the pages that are being read.
func (s *PageSet) oldestChange() time.Time {
	if s.takenSince.IsZero() {
		return s.since
	}
	return s.takenSince
}

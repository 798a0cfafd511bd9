package wal

import (
	"math/bits"
	"sync"
	"time"
)

// PageSet holds the numbers of the database pages that have changed since a reader, such as the continuous backup, last read them. It
// uses one bit for each page of the file. After Init it is safe for concurrent use.
type PageSet struct {
	mu     sync.Mutex
	bitmap []uint64
	count  int
	// pages is the size of the file in pages. next is the page number at which TakeChangedPages continues, if its previous call stopped at the
	// limit.
	pages, next uint32
	// since is the time of the oldest change in the set. The writes of health checks do not count.
	since time.Time
	// taken are the pages that TakeChangedPages has removed and whose read has not finished yet. takenSince is the time of their oldest change.
	taken      []uint32
	takenSince time.Time
}

// Init prepares an empty set for a file with the given number of pages.
func (s *PageSet) Init(pageCount uint32) {
	s.pages, s.bitmap = pageCount, make([]uint64, pageCount/64+1)
}

// add marks the pages that a commit has written as changed. pageCount is the file's size in pages after the commit. If countsAsChange
// is false, as for a health check's write, the time of the oldest change is not updated.
func (s *PageSet) add(pageNumbers []uint32, pageCount uint32, countsAsChange bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resize(pageCount)
	for _, n := range pageNumbers {
		s.addPage(n)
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

// MarkAllPagesChanged adds every page of the file.
func (s *PageSet) MarkAllPagesChanged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range s.pages {
		s.addPage(n + 1)
	}
	s.recordChangeTime()
}

// resize adapts the set to a new file size. New pages count as changed, because SQLite can add a free page to the file without writing
// it.
func (s *PageSet) resize(pageCount uint32) {
	for n := s.pages; n > pageCount; n-- {
		s.removePage(n)
	}
	before := s.pages
	s.pages = pageCount
	s.bitmap = append(s.bitmap, make([]uint64, max(int(pageCount/64)+1-len(s.bitmap), 0))...)
	for n := before; n < pageCount; n++ {
		s.addPage(n + 1)
	}
}

func (s *PageSet) addPage(page uint32) {
	if page == 0 || page > s.pages || s.bitmap[page/64]&(1<<(page%64)) != 0 {
		return
	}
	s.bitmap[page/64] |= 1 << (page % 64)
	s.count++
}

func (s *PageSet) removePage(page uint32) {
	if s.bitmap[page/64]&(1<<(page%64)) != 0 {
		s.bitmap[page/64] &^= 1 << (page % 64)
		s.count--
	}
}

// nextPageFrom returns the lowest page number in the set that is at least page, or 0 if there is none.
func (s *PageSet) nextPageFrom(page uint32) uint32 {
	for ; int(page/64) < len(s.bitmap); page = (page/64 + 1) * 64 {
		if bitsFromN := s.bitmap[page/64] >> (page % 64); bitsFromN != 0 {
			return page + uint32(bits.TrailingZeros64(bitsFromN))
		}
	}
	return 0
}

// TakeChangedPages removes changed pages from the set, so that the caller can read them. It returns their numbers in ascending order, the time of
// the oldest change, and the number of pages left. pageCount is the current size of the file. The caller must call FinishReadingPages afterwards.
//
// If limit is above 0, TakeChangedPages returns at most that many pages, and the next call continues after them. So frequently changed pages
// cannot starve the others.
func (s *PageSet) TakeChangedPages(pageCount uint32, limit int) (pageNumbers []uint32, since time.Time, left int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resize(pageCount)
	if limit <= 0 || s.count <= limit || s.nextPageFrom(s.next) == 0 {
		s.next = 0
	}
	s.taken, s.takenSince = nil, s.since
	for n := s.nextPageFrom(s.next); n != 0 && (limit <= 0 || len(s.taken) < limit); n = s.nextPageFrom(n) {
		s.removePage(n)
		s.taken, s.next = append(s.taken, n), n+1
	}
	if s.count == 0 {
		s.since = time.Time{}
	}
	return s.taken, s.takenSince, s.count
}

// FinishReadingPages tells the set whether the pages from the last TakeChangedPages were read successfully. If not, the pages count as changed again.
func (s *PageSet) FinishReadingPages(succeeded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !succeeded && len(s.taken) > 0 {
		s.since = s.oldestChange()
		for _, n := range s.taken {
			s.addPage(n)
		}
	}
	s.taken, s.takenSince = nil, time.Time{}
}

// UnreadPages returns the number of changed pages that are unread or still being read, and the time of their oldest change.
func (s *PageSet) UnreadPages() (count int, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count + len(s.taken), s.oldestChange()
}

// oldestChange returns the time of the oldest change among the pages that are unread or still being read. The caller holds mu.
func (s *PageSet) oldestChange() time.Time {
	if s.takenSince.IsZero() {
		return s.since
	}
	return s.takenSince
}

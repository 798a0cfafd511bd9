package settingtext

import "strings"

// DidYouMean returns the hint that suggests a name.
func DidYouMean(name string) string { return `did you mean "` + name + `"?` }

// Nearest returns the candidate that the user most likely meant by a mistyped word, or "" if no candidate is similar. It ignores case.
// In a tie, the first candidate wins.
func Nearest(word string, candidates []string) string {
	best, least := "", maxTypos+1
	for _, c := range candidates {
		// Short names allow fewer typos, because two typos in four letters make another word: HOLON_HOME is not a mistyped HOLON_NAME.
		limit := min(maxTypos, max(1, len(c)/3))
		if max(len(word)-len(c), len(c)-len(word)) > 4*limit { // a character has at most four bytes
			continue
		}
		if d := EditDistance([]rune(strings.ToLower(word)), []rune(strings.ToLower(c))); d <= limit && d < len(c) && d < least {
			best, least = c, d
		}
	}
	return best
}

// maxTypos is the maximum edit distance at which Nearest suggests a candidate.
const maxTypos = 2

// EditDistance counts the edits that turn a into b. An edit inserts, deletes or replaces a character, or swaps two adjacent
// characters. The algorithm is optimal string alignment, which needs only the last three rows of its table.
func EditDistance(a, b []rune) int {
	older, old, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range old {
		old[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(old[j]+1, row[j-1]+1, old[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
		older, old, row = old, row, older
	}
	return old[len(b)]
}

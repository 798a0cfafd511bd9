package jsonbody

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"holon/transport/status"
)

// Normalize returns a JSON body as it is meant. It takes off a byte-order mark, which RFC 8259 lets a reader pass over, and writes whole
// numbers as integers: to JSON Schema 2.0 and 1.0E7 are some, to the decoder they are none. It refuses text that is not UTF-8: the decoder
// would put other characters in its place, and they would be kept for ever.
func Normalize(body []byte) ([]byte, error) {
	if bytes.HasPrefix(body, []byte("\xff\xfe")) || bytes.HasPrefix(body, []byte("\xfe\xff")) ||
		len(body) > 1 && (body[0] == 0) != (body[1] == 0) {
		return nil, status.New(status.Malformed, "not_utf8", "the body is UTF-16; JSON is sent in UTF-8")
	}
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	if at := invalidUTF8Index(body); at >= 0 {
		return nil, status.New(status.Malformed, "not_utf8", "byte %d of the body is 0x%02x, which is not UTF-8 there", at+1, body[at]).
			With(status.DetailHint, "encode the text in UTF-8 before you send it; it may be Latin-1 or Windows-1252")
	}
	return rewriteWholeNumbers(body)
}

// invalidUTF8Index returns where text stops to be UTF-8, -1 for nowhere.
func invalidUTF8Index(text []byte) int {
	if utf8.Valid(text) {
		return -1
	}
	for i := 0; ; {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && n <= 1 {
			return i
		}
		i += n
	}
}

// rewriteWholeNumbers writes numbers such as 2.0 as 2. It copies the body only where there is one, and refuses half of a pair of escapes
// (\ud83d alone), which stands for no character.
func rewriteWholeNumbers(body []byte) ([]byte, error) {
	var out []byte
	copied := 0
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '"':
			end, err := endOfString(body, i)
			if err != nil {
				return nil, err
			}
			i = end
		case '0' <= c && c <= '9':
			end := i
			for end < len(body) && isNumberByte(body[end]) {
				end++
			}
			if n := integerDigits(body[i:end]); n != "" {
				out, copied = append(append(out, body[copied:i]...), n...), end
			}
			i = end - 1
		}
	}
	if copied == 0 {
		return body, nil
	}
	return append(out, body[copied:]...), nil
}

func isNumberByte(c byte) bool {
	return '0' <= c && c <= '9' || c == '.' || c == 'e' || c == 'E' || c == '+' || c == '-'
}

// maxIntegerDigits is how many an integer may have for anybody here.
const maxIntegerDigits = 20

// integerDigits returns the digits of an integer that is written as another number, "" for anything else. Java writes ten million as 1.0E7.
func integerDigits(number []byte) string {
	if !bytes.ContainsAny(number, ".eE") {
		return ""
	}
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(string(number)), "e")
	digits, fraction, hasFraction := strings.Cut(mantissa, ".")
	point := 0
	if hasExponent {
		var err error
		if point, err = strconv.Atoi(exponent); err != nil {
			return ""
		}
	}
	all := digits + fraction
	point += len(digits) // where it stands in all
	switch {
	case digits == "" || hasFraction && fraction == "" || len(digits) > 1 && digits[0] == '0' || strings.Trim(all, "0123456789") != "":
		return "" // no JSON, and not for us to mend
	case strings.Trim(all, "0") == "":
		return "0"
	case point < 1 || point > maxIntegerDigits || strings.Trim(all[min(point, len(all)):], "0") != "":
		return ""
	}
	all = all[:min(point, len(all))]
	return strings.TrimLeft(all+strings.Repeat("0", point-len(all)), "0")
}

// endOfString returns where the string that begins at i ends, the end of the text for one that does not.
func endOfString(body []byte, i int) (int, error) {
	for i++; i < len(body) && body[i] != '"'; i++ {
		if body[i] != '\\' {
			continue
		}
		i++
		switch first := unicodeEscape(body, i); {
		case first < 0xd800 || first > 0xdfff:
		case first < 0xdc00 && i+5 < len(body) && body[i+5] == '\\' && unicodeEscape(body, i+6)>>10 == 0xdc00>>10:
			i += 10
		default:
			return 0, status.New(status.Malformed, "not_utf8", `\u%04x in the body is half of a character`, first)
		}
	}
	return min(i, len(body)-1), nil
}

// unicodeEscape is the value of uXXXX at i, -1 where that is not there.
func unicodeEscape(body []byte, i int) int {
	if i+5 > len(body) || body[i] != 'u' {
		return -1
	}
	n, err := strconv.ParseUint(string(body[i+1:i+5]), 16, 16)
	if err != nil {
		return -1
	}
	return int(n)
}

package jsonbody

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"holon/transport/status"
)

// Normalize prepares a JSON body for Go's decoder. It removes a byte-order mark, as RFC 8259 allows. It rewrites whole numbers such as
// 2.0 and 1.0E7 as integers, because JSON Schema counts them as integers and the decoder does not. It refuses text that is not UTF-8,
// because the decoder would substitute other characters, and those would be stored for good.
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

// invalidUTF8Index returns the index of the first byte that is not valid UTF-8, or -1.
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

// rewriteWholeNumbers rewrites numbers such as 2.0 as 2. It copies the body only if there is such a number. It also refuses an
// unpaired surrogate escape, such as \ud83d alone.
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

// maxIntegerDigits is the number of digits of the largest 64-bit integer.
const maxIntegerDigits = 20

// integerDigits returns the plain digits of a whole number that is written with a fraction or an exponent, and "" for any other
// number. Java, for example, writes ten million as 1.0E7.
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
	point += len(digits) // the position of the decimal point in all
	switch {
	case digits == "" || hasFraction && fraction == "" || len(digits) > 1 && digits[0] == '0' || strings.Trim(all, "0123456789") != "":
		return "" // invalid JSON, which the decoder will refuse
	case strings.Trim(all, "0") == "":
		return "0"
	case point < 1 || point > maxIntegerDigits || strings.Trim(all[min(point, len(all)):], "0") != "":
		return ""
	}
	all = all[:min(point, len(all))]
	return strings.TrimLeft(all+strings.Repeat("0", point-len(all)), "0")
}

// endOfString returns the index of the closing quote of the string that begins at i, or the last index if the string is not closed. It
// fails on an unpaired surrogate escape.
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

// unicodeEscape returns the value of the escape uXXXX at index i, or -1 if there is none.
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

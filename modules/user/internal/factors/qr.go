package factors

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/draw"
	"image/png"

	"github.com/pquerna/otp"
)

// These are in pixels. A scanner needs the white margin to find the code on a dark page.
const (
	qrSize   = 256
	qrMargin = 24
)

// qrDataURL returns a PNG image with the QR code of a key's URI.
func qrDataURL(key *otp.Key) (string, error) {
	code, err := key.Image(qrSize, qrSize)
	if err != nil {
		return "", err
	}
	canvas := image.NewGray(code.Bounds().Inset(-qrMargin))
	draw.Draw(canvas, canvas.Bounds(), image.White, image.Point{}, draw.Src)
	draw.Draw(canvas, code.Bounds(), code, image.Point{}, draw.Src)
	var encoded bytes.Buffer
	err = png.Encode(&encoded, canvas)
	return "data:image/png;base64," + base64.StdEncoding.EncodeToString(encoded.Bytes()), err
}

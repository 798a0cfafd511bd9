package httpserver

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
)

// FuzzFrames holds that the pieces in which bytes pass make no difference, and that frames end where x/net's reader ends them.
func FuzzFrames(f *testing.F) {
	var seed bytes.Buffer
	w := http2.NewFramer(&seed, nil)
	require.NoError(f, w.WriteSettings(http2.Setting{ID: http2.SettingEnablePush}, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 7}))
	require.NoError(f, w.WriteWindowUpdate(0, 100))
	require.NoError(f, w.WriteWindowUpdate(1, 5))
	require.NoError(f, w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("ab")}))
	require.NoError(f, w.WriteContinuation(1, true, []byte("c")))
	require.NoError(f, w.WriteData(1, true, []byte("hello")))
	f.Add(append(seed.Bytes(), gracefulGoAway...), uint8(0))
	f.Add(seed.Bytes(), uint8(6))
	f.Fuzz(func(t *testing.T, raw []byte, piece uint8) {
		var whole, pieces, each, want frameScanner
		whole.scan(raw)
		for p := range slices.Chunk(raw, int(piece)+1) {
			pieces.scan(p)
		}
		require.Equal(t, whole, pieces)

		rest := bytes.NewReader(raw)
		r := http2.NewFramer(nil, rest)
		r.SetMaxReadFrameSize(maxFrameSize)
		for {
			from := len(raw) - rest.Len()
			frame, err := r.ReadFrame()
			if err != nil {
				return
			}
			switch frame := frame.(type) {
			case *http2.DataFrame:
				want.dataBytes += int64(frame.Length)
			case *http2.WindowUpdateFrame:
				if frame.StreamID == 0 {
					want.granted += int64(frame.Increment)
				}
			case *http2.SettingsFrame:
				for i := range frame.NumSettings() {
					if s := frame.Setting(i); s.ID == http2.SettingInitialWindowSize {
						want.window = int64(s.Val)
					}
				}
			case *http2.GoAwayFrame:
				want.sawGoAway = true
			case *http2.HeadersFrame:
				want.continued = !frame.HeadersEnded()
			case *http2.ContinuationFrame:
				want.continued = !frame.HeadersEnded()
			}
			each.scan(raw[from : len(raw)-rest.Len()])
			require.Equal(t, []any{want.dataBytes, want.granted, want.window, want.sawGoAway, want.continued, !want.continued},
				[]any{each.dataBytes, each.granted, each.window, each.sawGoAway, each.inHeaderBlock(), each.atFrameBoundary()})
		}
	})
}

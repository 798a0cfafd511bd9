package payload

func Marshal(v any) (_ []byte, err error)

func Unmarshal(data []byte, to any) error

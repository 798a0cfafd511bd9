package payload

import "holon/transport/shape"

func Marshal(v any) ([]byte, error)

func Read(data []byte, to any, from shape.Origin) error

func Unmarshal(data []byte, to any) error

package eventbridge

import "holon/modules/broker"

func Kind() broker.Kind

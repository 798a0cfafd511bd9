package core

import (
	"math"
	"math/bits"
	"strings"
	"unicode/utf8"

	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/status"
)

// validateOrder checks the currency and the items of a new order, and returns its total.
func validateOrder(req order.PlaceRequest) (total int64, err error) {
	if !isValidCurrency(req.Currency) {
		return 0, status.New(status.Invalid, "", "currency must be an ISO 4217 code such as EUR, not %.8q", req.Currency)
	}
	if n := len(req.Items); n < 1 || n > order.MaxItems {
		return 0, status.New(status.Invalid, "", "items must be 1 to %d, not %d", order.MaxItems, n)
	}
	for i, item := range req.Items {
		if n := utf8.RuneCountInString(item.SKU); n < 1 || n > order.MaxSKU || !isPrintableText(item.SKU) {
			return 0, status.New(status.Invalid, "", "items[%d].sku must have 1 to %d printable characters", i, order.MaxSKU)
		}
		if item.Quantity < 1 {
			return 0, status.New(status.Invalid, "", "items[%d].quantity must be 1 or more, not %d", i, item.Quantity)
		}
		if item.UnitPrice < 0 {
			return 0, status.New(status.Invalid, "", "items[%d].unit_price must be 0 or more, not %d", i, item.UnitPrice)
		}
		var ok bool
		if total, ok = checkedMultiplyAdd(total, item.Quantity, item.UnitPrice); !ok {
			return 0, status.New(status.Invalid, "total_overflow", "the total of items[0] to items[%d] is over %d", i, int64(math.MaxInt64))
		}
	}
	return total, nil
}

// isPrintableText reports whether s is valid UTF-8, has no control characters and is not blank.
func isPrintableText(s string) bool {
	return contract.IsText(s) && strings.TrimSpace(s) != ""
}

// checkedMultiplyAdd returns sum + a×b, and whether the result fits into an int64. No argument may be negative.
func checkedMultiplyAdd(sum, a, b int64) (int64, bool) {
	high, low := bits.Mul64(uint64(a), uint64(b))
	total, overflow := bits.Add64(uint64(sum), low, 0)
	return int64(total), high == 0 && overflow == 0 && total <= math.MaxInt64
}

// currencies lists the accepted currency codes. They are the codes for which ISO 4217 (list one, 2026) defines a minor unit, because
// amounts are counted in that unit. The minor unit of the euro is the cent, and that of the yen is the yen itself.
//
// That excludes metals, bond market units, the SDR, and the codes for tests and for no currency. Withdrawn codes are left out too,
// which does not affect existing orders. The list is in the code because the available libraries keep withdrawn codes and lack the
// newest ones. ISO changes it about once a year.
const currencies = " AED AFN ALL AMD AOA ARS AUD AWG AZN BAM BBD BDT BHD BIF BMD BND BOB BOV BRL BSD BTN BWP BYN BZD" +
	" CAD CDF CHE CHF CHW CLF CLP CNY COP COU CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP" +
	" GMD GNF GTQ GYD HKD HNL HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP" +
	" LKR LRD LSL LYD MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MXV MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN" +
	" PGK PHP PKR PLN PYG QAR RON RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP STN SVC SYP SZL THB TJS TMT" +
	" TND TOP TRY TTD TWD TZS UAH UGX USD USN UYI UYU UYW UZS VED VES VND VUV WST XAF XCD XCG XOF XPF YER ZAR ZMW ZWG "

// isValidCurrency reports whether code is the three capital letters of one of the currencies.
func isValidCurrency(code string) bool {
	return len(code) == len("EUR") && !strings.Contains(code, " ") && strings.Contains(currencies, " "+code+" ")
}

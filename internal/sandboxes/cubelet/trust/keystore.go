package trust

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/binary"
	"fmt"
	"slices"
)

// addToKeystore returns a Java trust store with one more trusted certificate, or nil if the store has
// it already or has an unknown format. The existing entries are copied without being parsed.
func addToKeystore(store, der []byte) []byte {
	if bytes.Contains(store, der) {
		return nil
	}
	if bytes.HasPrefix(store, []byte(jksMagic)) {
		return addToJKS(store, der)
	}
	return addToPKCS12(store, aliasOf(der), der)
}

const jksMagic = "\xfe\xed\xfe\xed\x00\x00\x00\x02" // with the format's version

func aliasOf(der []byte) string { return fmt.Sprintf("paddock-%.4x", sha256.Sum256(der)) }

// addToJKS extends the format of JDKs up to 17: a magic number, a version, the number of entries, the
// entries and a checksum. The store must have the default password.
func addToJKS(store []byte, certificates ...[]byte) []byte {
	const count, header, trustedCertificate = 8, 12, 2
	end, be := len(store)-sha1.Size, binary.BigEndian
	if end < header || !bytes.Equal(store[end:], jksChecksum(store[:end])) {
		return nil
	}
	b := slices.Clone(store[:end])
	be.PutUint32(b[count:], be.Uint32(b[count:])+uint32(len(certificates)))
	for _, der := range certificates {
		alias := aliasOf(der)
		b = be.AppendUint32(b, trustedCertificate)
		b = append(be.AppendUint16(b, uint16(len(alias))), alias...)
		b = be.AppendUint64(b, 0) // the creation date
		b = append(b, "\x00\x05X.509"...)
		b = append(be.AppendUint32(b, uint32(len(der))), der...)
	}
	return append(b, jksChecksum(b)...)
}

func jksChecksum(content []byte) []byte {
	sum := sha1.Sum(slices.Concat(utf16("changeit"), []byte("Mighty Aphrodite"), content))
	return sum[:]
}

func utf16(ascii string) (b []byte) {
	for _, c := range []byte(ascii) {
		b = append(b, 0, c)
	}
	return b
}

// The structures of RFC 7292.
type (
	pfx struct {
		Version  int
		AuthSafe typedBytes
		MAC      asn1.RawValue `asn1:"optional"`
	}
	// typedBytes is a ContentInfo with plain data, or a CertBag.
	typedBytes struct {
		Type  asn1.ObjectIdentifier
		Bytes []byte `asn1:"explicit,tag:0"`
	}
	safeBag struct {
		Type       asn1.ObjectIdentifier
		Value      typedBytes  `asn1:"explicit,tag:0"`
		Attributes []attribute `asn1:"set"`
	}
	attribute struct {
		Type   asn1.ObjectIdentifier
		Values []any `asn1:"set"`
	}
)

var (
	oidCertBag      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidFriendlyName = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20}
	oidJavaTrust    = asn1.ObjectIdentifier{2, 16, 840, 1, 113894, 746875, 1, 1}
	oidAnyUsage     = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
)

// addToPKCS12 extends the format of later JDKs. The result has no MAC, like the stores that they ship.
func addToPKCS12(store []byte, alias string, der []byte) []byte {
	var file pfx
	var safes asn1.RawValue
	if _, err := asn1.Unmarshal(store, &file); err != nil {
		return nil
	}
	if _, err := asn1.Unmarshal(file.AuthSafe.Bytes, &safes); err != nil {
		return nil
	}
	valid := true
	encode := func(value any) []byte {
		b, err := asn1.Marshal(value)
		valid = valid && err == nil
		return b
	}
	bags := encode([]safeBag{{oidCertBag, typedBytes{oidX509, der}, []attribute{
		{oidFriendlyName, []any{asn1.RawValue{Tag: asn1.TagBMPString, Bytes: utf16(alias)}}},
		{oidJavaTrust, []any{oidAnyUsage}},
	}}})
	safes.Bytes, safes.FullBytes = slices.Concat(safes.Bytes, encode(typedBytes{file.AuthSafe.Type, bags})), nil
	file.AuthSafe.Bytes, file.MAC = encode(safes), asn1.RawValue{}
	if b := encode(file); valid {
		return b
	}
	return nil
}

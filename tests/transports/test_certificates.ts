/**
 * Certificates of an authority that nobody trusts but tests, valid for `127.0.0.1` until 2126.
 *
 * Made by openssl: our own certificates name no address, as Ray's have to.
 */

/** What both sides of a connection show, and whom they believe. */
export const TEST_CREDENTIALS: {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
} = {
  ca: `-----BEGIN CERTIFICATE-----
MIIBiDCCAS+gAwIBAgIUbCvDJEFmhY/rhmzUSGTy3NeKRMIwCgYIKoZIzj0EAwIw
GTEXMBUGA1UEAwwOdGVzdCBhdXRob3JpdHkwIBcNMjYxMjE4MDU1NDI1WhgPMjEy
NjExMjQwNTU0MjVaMBkxFzAVBgNVBAMMDnRlc3QgYXV0aG9yaXR5MFkwEwYHKoZI
zj0CAQYIKoZIzj0DAQcDQgAE6pwwuU2ODI0zHETc8DCSgt2KEIcih2OP8i82YnHJ
abVekXghYa1xuYTYf2CFCk2M3EbtXFK7Gi37lVw6IcDhmaNTMFEwHQYDVR0OBBYE
FNmL/a8lk/fi9+/1SbxVihbMgxqHMB8GA1UdIwQYMBaAFNmL/a8lk/fi9+/1SbxV
ihbMgxqHMA8GA1UdEwEB/wQFMAMBAf8wCgYIKoZIzj0EAwIDRwAwRAIgRoDsyKlu
6ZgLExWCpWBxNywu0oNHlx93ArzY53HvI3UCIFi/O1dpfNrurosFhGpdAQhBfRCQ
HPQCDWHI+yM7Dmq+
-----END CERTIFICATE-----`,
  cert: `-----BEGIN CERTIFICATE-----
MIIBhTCCASqgAwIBAgIUQVFgBDIa84luEuREA1WlwSy1cYAwCgYIKoZIzj0EAwIw
GTEXMBUGA1UEAwwOdGVzdCBhdXRob3JpdHkwIBcNMjYxMjE4MDU1NDI1WhgPMjEy
NjExMjQwNTU0MjVaMBQxEjAQBgNVBAMMCXRlc3Qgbm9kZTBZMBMGByqGSM49AgEG
CCqGSM49AwEHA0IABNwPPF8RZriIb35dHhdOD/iabyX27k/CKvs2zyXKV6znp9jv
lLzAPpXutd0ny3F4f+JXaqTtk3D4e0OquCt1TiOjUzBRMA8GA1UdEQQIMAaHBH8A
AAEwHQYDVR0OBBYEFEQ4wUcuKrNOAvcqnDZe/lr0BQ3wMB8GA1UdIwQYMBaAFNmL
/a8lk/fi9+/1SbxVihbMgxqHMAoGCCqGSM49BAMCA0kAMEYCIQDxIDJWPqCJTOks
8a3fcAM2i/EKdkqNItY1QTw+1E4alQIhAMe9brzhKzJr3CD8VnCyEYCQD8CnVyip
VadMhCYnBFjk
-----END CERTIFICATE-----`,
  key: `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg98ljjqDVH8DHneNP
XFvN67haaZoxcAhzEkhheS+10dGhRANCAATcDzxfEWa4iG9+XR4XTg/4mm8l9u5P
wir7Ns8lyles56fY75S8wD6V7rXdJ8txeH/iV2qk7ZNw+HtDqrgrdU4j
-----END PRIVATE KEY-----`,
};

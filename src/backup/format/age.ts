/** The parts of the age library that backups use. */
export { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';

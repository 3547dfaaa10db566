/** What backups use of the age library. */
export { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';

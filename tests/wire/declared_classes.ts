/** Classes for the tests of `valueClass`. Each call declares new ones, under names of their own. */

import * as pul from "../../mod.ts";
import { DECLARED_CLASSES } from "../../lib/actors/wire/class_rules.ts";
import { decodeValue, encodeValue } from "../../lib/actors/wire/codec.ts";
import { CLASSES } from "../../lib/actors/wire/value_classes.ts";

let declared = 0;

export interface DeclaredBox {
  readonly Box: new (value: unknown) => { read(): unknown; write(value: unknown): void };
  readonly name: string;
  /** Makes the conversions fail. */
  readonly control: { toDataThrows: boolean; fromDataThrows: boolean };
  declare(): void;
  /** Decodes from now on as a thread would that has not declared the class. */
  undeclare(): void;
}

/** A class whose whole value is private. */
export function declareBox(): DeclaredBox {
  class Box {
    #value: unknown;
    constructor(value: unknown) {
      this.#value = value;
    }
    read() {
      return this.#value;
    }
    write(value: unknown) {
      this.#value = value;
    }
  }
  declared++;
  const name = `Box${declared}`;
  const control = { toDataThrows: false, fromDataThrows: false };
  const declare = () =>
    pul.valueClass(Box, {
      name,
      toData(box) {
        if (control.toDataThrows) throw new Error("no key to encrypt");
        return box.read();
      },
      fromData(value) {
        if (control.fromDataThrows) throw new Error("no key to decrypt");
        return new Box(value);
      },
    });
  declare();
  const undeclare = () => CLASSES.byName.delete(name);
  return { Box, name, control, declare, undeclare };
}

/** A value as it arrives in this thread from another. */
export function arrived<T>(value: T): T {
  const hooks = { classes: DECLARED_CLASSES };
  return decodeValue(encodeValue(value, undefined, hooks), undefined, hooks) as T;
}

/** The value in a box of any of these classes. Throws for plain data. */
export function opened(box: unknown): unknown {
  return (box as { read(): unknown }).read();
}

/** A class whose `toData` gives other bytes each time, as encryption does. */
export function declareSecret(
  options: { hasCompareBy?: boolean } = {},
): new (text: string) => { label: unknown; text: string; rotate(): void; version(): number } {
  class Secret {
    label: unknown = "";
    #version = 0;
    #text: string;
    constructor(text: string) {
      this.#text = text;
    }
    get text() {
      return this.#text;
    }
    set text(text) {
      this.#text = text;
    }
    rotate() {
      this.#version++;
    }
    version() {
      return this.#version;
    }
  }
  declared++;
  let nonce = 0;
  pul.valueClass(Secret, {
    name: `Secret${declared}`,
    toData: (one) => ({ cipher: JSON.stringify([nonce++, one.label, one.text, one.version()]) }),
    fromData({ cipher }) {
      const [, label, text, version] = JSON.parse(cipher);
      const secret = Object.assign(new Secret(text), { label });
      while (secret.version() < version) secret.rotate();
      return secret;
    },
    ...options.hasCompareBy && { compareBy: (secret: Secret) => [secret.text, secret.version()] },
  });
  return Secret;
}

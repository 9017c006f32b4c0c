export declare class Greeter {
  greet(name: string): string;
  words(name: string): AsyncGenerator<string>;
}

export declare class Model {
  embed(texts: string[]): number[][];
}

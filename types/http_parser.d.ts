// The package's own declarations hide the members that src/net/http/http1_parser.ts overrides.

export class HTTPParser {
  static readonly REQUEST: "REQUEST";
  static readonly kOnHeadersComplete: 2;
  static readonly kOnBody: 3;
  static readonly kOnMessageComplete: 4;
  static readonly methods: readonly string[];
  constructor(type: "REQUEST");
  2: () => void;
  3: (bytes: Uint8Array) => void;
  4: () => void;
  protected state: string;
  protected chunk: Uint8Array;
  protected offset: number;
  protected end: number;
  protected headerSize: number;
  protected isChunked: boolean;
  protected info: {
    method: number;
    url: string;
    versionMajor: number;
    versionMinor: number;
    headers: string[];
  };
  /** Returns the number of bytes consumed, or what was thrown while parsing. */
  execute(bytes: Uint8Array, start: number, length: number): unknown;
  consumeLine(): string | undefined;
  REQUEST_LINE(): boolean | undefined;
}

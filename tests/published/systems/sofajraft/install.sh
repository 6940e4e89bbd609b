# shellcheck shell=bash
cat >pom.xml <<END
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>test</groupId><artifactId>release</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>com.alipay.sofa</groupId><artifactId>jraft-core</artifactId><version>$1</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId><version>1.7.36</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
END
mvn --quiet --batch-mode dependency:copy-dependencies -DoutputDirectory="$PWD/lib"
java_classes "$2/Store.java"
# Otherwise RocksDB unpacks its library into the server's directory at every start.
(cd lib && jar xf rocksdbjni-*.jar librocksdbjni-linux64.so)
java_launcher jraft-store --add-opens=java.base/java.{lang,nio,util}=ALL-UNNAMED -Djava.library.path="$PWD/lib" \
    -Dorg.slf4j.simpleLogger.showDateTime=true -Djava.net.preferIPv4Stack=true -Dsun.net.httpserver.nodelay=true Store
